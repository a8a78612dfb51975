"""Visit statuses are reported to the hub with codes from a table that an installation can replace."""

from __future__ import annotations

from pathlib import Path

import pytest
from lxml import etree

from medmost.domain.errors import Fatal, Refused
from medmost.features.booking.channel import Hub
from medmost.features.booking.codes import load_codes
from medmost.systems.http.transport import HttpRequest, HttpResponse
from medmost.systems.soap.client import FER, SoapClient
from medmost.systems.soap.envelope import Templates, build_envelope

TABLE = "status,code\nbooked,1\narrived,2\nfulfilled,3\nnoshow,4\ncancelled,5\nrejected,5\n"


class FakeTransport:
    """A transport that records requests to the hub and returns a fixed response."""

    def __init__(self, content: str = "<Status_Code>SUCCESS</Status_Code>") -> None:
        self.requests = list[etree._Element]()
        self._content = content

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        self.requests.append(etree.fromstring(request.body or b""))
        return HttpResponse(200, {}, build_envelope(f"<Answer>{self._content}</Answer>"))

    async def close(self) -> None:
        """Do nothing, because there is no connection to close."""


def make_hub(transport: FakeTransport, overrides: Path | None = None) -> Hub:
    client = SoapClient(FER, "https://hub.example/fer", transport, 5.0)
    return Hub(client, Templates(overrides), load_codes(overrides))


@pytest.mark.parametrize(("custom", "code"), [(False, "NOSHOW"), (True, "4")])
async def test_status_codes_come_from_the_installations_table(
    tmp_path: Path, custom: bool, code: str
) -> None:
    (tmp_path / "fer-status.csv").write_text(TABLE)
    transport = FakeTransport()
    await make_hub(transport, tmp_path if custom else None).report_status("b-1", "noshow")
    fields = {
        name: transport.requests[0].findtext(f".//{{*}}{name}") for name in ("Book_Id_Mis", "Status_Code")
    }
    assert fields == {"Book_Id_Mis": "b-1", "Status_Code": code}


async def test_table_with_a_missing_status_fails_to_load(tmp_path: Path) -> None:
    (tmp_path / "fer-status.csv").write_text(TABLE.replace("noshow,4\n", ""))
    with pytest.raises(Fatal, match="noshow") as raised:
        load_codes(tmp_path)
    assert raised.value.code == "MM-FER-TABLE"


async def test_status_rejected_by_the_hub_raises_refused() -> None:
    transport = FakeTransport(
        "<Error><errorCode>ERROR_STATUS</errorCode><errorMessage>Нет такого</errorMessage></Error>"
    )
    with pytest.raises(Refused) as raised:
        await make_hub(transport).report_status("b-1", "arrived")
    assert (raised.value.said, raised.value.reason) == ("ERROR_STATUS", "Нет такого")
