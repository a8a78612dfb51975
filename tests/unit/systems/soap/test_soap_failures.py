"""All SOAP services treat the same failures as temporary, and their errors name the service."""

import pytest

from medmost.domain.errors import Refused, Transient
from medmost.features.federal.booking.channel import Hub
from medmost.features.federal.booking.codes import load_codes
from medmost.features.federal.documents.remd.client import Search
from medmost.systems.gosuslugi.smev3 import Smev3
from medmost.systems.http.transport import HttpResponse, NoResponse
from medmost.systems.settings import Smev3Settings
from medmost.systems.signing.signer import make_signer
from medmost.systems.soap.client import FER, SMEV, SoapClient
from medmost.systems.soap.envelope import Templates, build_envelope, fault
from support.fakes.remd import Register
from support.signing_keys import ecdsa_files

SERVICES = ("REMD", "FER", "SMEV 3")


def server_fault(detail="", text="error"):
    content = f"<faultcode>s:Server.Any</faultcode><faultstring>{text}</faultstring><detail>{detail}</detail>"
    return build_envelope(f"<s:Fault>{content}</s:Fault>")


class Service(Register):
    """A transport with one response. Without a status, it refuses the connection."""

    def __init__(self, status, body=b"", headers=None):
        super().__init__()
        self.response = HttpResponse(status, headers or {}, body)
        self.request_count = 0

    async def __call__(self, _request):
        self.request_count += 1
        if not self.response.status:
            raise NoResponse("refused", arrived=False)
        return self.response

    def sender(self, name, directory):
        if name == "REMD":
            remd = self.at(directory)
            return lambda: remd.search(Search(organization="1", edition="1", since=0, until=1), 1)
        if name == "FER":
            hub = Hub(SoapClient(FER, "", self, 5), Templates(), load_codes(None))
            return lambda: hub.report_status("1", "cancelled")
        signer = make_signer("ecdsa", *map(str, ecdsa_files(directory)))
        smev = Smev3(Smev3Settings(), SoapClient(SMEV, "", self, 5), signer, Templates())
        return lambda: smev.send("", "1")


TEMPORARY = {
    "down": (0, b"", "MM-SYS-UNREACHABLE"),
    "401": (401, b"", "MM-SYS-DENIED"),
    "403": (403, fault("no"), "MM-SYS-DENIED"),
    "denied": (500, server_fault("<AccessDenied/>"), "MM-SYS-DENIED"),
    "429": (429, fault("no"), "MM-SYS-LIMIT"),
    "gateway": (503, fault("no"), "MM-SYS-DOWN"),
    "page": (200, b"<html/>", "MM-SYS-DOWN"),
    "500": (500, build_envelope("<Answer/>"), "MM-SYS-DOWN"),
    "server": (500, server_fault(), "MM-SYS-DOWN"),
    "receiver": (500, fault("no", "1.2").replace(b"Sender", b"Receiver"), "MM-SYS-DOWN"),
}


@pytest.mark.parametrize("name", SERVICES)
@pytest.mark.parametrize("failure", TEMPORARY)
async def test_temporary_failure_names_its_service(tmp_path, name, failure):
    status, body, code = TEMPORARY[failure]
    with pytest.raises(Transient, match=f"{code}: {name} ") as raised:
        await Service(status, body).sender(name, tmp_path)()
    assert code == "MM-SYS-DOWN" or not raised.value.arrived


@pytest.mark.parametrize(
    ("name", "body"),
    [
        *((name, fault("invalid")) for name in SERVICES),
        ("REMD", server_fault(text="No such operation")),
        ("FER", server_fault("<errorCode>ERROR_STATUS</errorCode>")),
        ("SMEV 3", server_fault("<InvalidContent/>")),
    ],
    ids=range(6),
)
async def test_client_fault_or_service_code_is_a_rejection(tmp_path, name, body):
    with pytest.raises(Refused):
        await Service(500, body).sender(name, tmp_path)()


@pytest.mark.parametrize("name", ["FER", "SMEV 3"])
async def test_server_fault_needs_no_read_back_that_would_restart_the_retry_period(tmp_path, name):
    with pytest.raises(Transient) as raised:
        await Service(500, server_fault()).sender(name, tmp_path)()
    assert (raised.value.arrived, raised.value.explanation) == (False, ("Fault", "error"))


async def test_retry_after_applies_to_all_requests_to_the_registry(tmp_path):
    service = Service(429, headers={"Retry-After": "3000"})
    send = service.sender("REMD", tmp_path)
    for _ in range(2):
        with pytest.raises(Transient, match="MM-SYS-LIMIT") as raised:
            await send()
        assert 2000 < raised.value.retry_after <= 3000
    assert service.request_count == 1
