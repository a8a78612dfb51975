"""An installation whose outside parts can fail one by one: both systems, the federal services and mail."""

import asyncio
import re
import time
import uuid
from contextlib import suppress
from datetime import datetime, timedelta
from types import SimpleNamespace
from urllib.parse import parse_qs, urlsplit

import orjson

from drills.harness import Site
from medmost import app as medmost_app
from medmost import dispatch
from medmost.domain.errors import MedmostError
from medmost.domain.values.moscow_time import MOSCOW
from medmost.features.daily_work.status.schemas import ShowStatus
from medmost.features.daily_work.status.views import overview
from medmost.features.federal.booking.runner import BookingRunner
from medmost.features.federal.documents.dictionaries.loader import import_dictionary
from medmost.features.federal.insurance import client as ferzl
from medmost.server.run import citizens_page, console_ports, registry_endpoint
from medmost.systems.http.transport import HttpResponse, NoResponse
from medmost.systems.signing.signer import make_signer
from medmost.systems.soap.envelope import build_envelope, read_message
from simulation import documents
from simulation.lasting_installation import PATIENTS
from simulation.request_statuses import with_portal_row
from simulation.transport import Headers
from support.documents import clinic
from support.documents.samples import samples
from support.fakes import fer_hub, remd
from support.paths import ROOT
from support.signing_keys import ecdsa_files

PATIENT = fer_hub.BORIS
PORTS = {8801: "gosuslugi", 2: "emias", 3: "fer", 4: "remd", 5: "smev3", 6: "ferzl"}
FEDERAL_SERVICES = """\
[gosuslugi.fer]
hub_url = "http://127.0.0.1:3/fer"
system = "rmis-1"
allow = ["127.0.0.1/32"]
[gosuslugi.remd]
url = "http://127.0.0.1:4/remd"
reply_to = "http://127.0.0.1:4/remd"
client_entity_id = "5d1a6f0e-1111-4222-8333-444455556666"
doctor_command = ["true"]
editions = {result = ["186"]}
"""
SMEV = (
    '[gosuslugi.channels]\nrequest = "smev3"\n'
    '[gosuslugi.smev3]\nurl = "http://127.0.0.1:5/ws"\nenv = "SVCDEV"'
)
FERZL = '[ferzl]\nurl = "http://127.0.0.1:6/ws"'


def federal_only():
    """Return the channels as *Going live* prints them, and the services' settings."""
    page = (ROOT / "docs/en/going-live.md").read_text(encoding="utf-8")
    return re.search(r"\[gosuslugi\.channels\][^`]+", page)[0] + FEDERAL_SERVICES


def is_write(request):
    return request.method != "GET" and not re.search("search|oauth|esia|subscriptions|gusmev", request.url)


def _soap(body):
    return HttpResponse(200, {}, build_envelope(body))


class FailingSite(Site):
    """`fail` makes a part "down", "denied" or "silent", or makes it respond with a status."""

    jobs = (*Site.jobs, "run_next_query")

    def __init__(self, loop, directory, clinic_name, services=""):
        super().__init__(loop, directory, clinic_name)
        self.failures = {}
        self.received = {name: [] for name in ("fer", "smev3", "ferzl", "mail")}
        self.registry = remd.Register()
        self.confirms = True
        self.doctors_sign = True
        self._doctor = make_signer("ecdsa", *map(str, ecdsa_files(directory, clinic.DOCTOR)))
        self.configure("systems.toml", services)
        self.configure("medmost.toml", '[[contacts.people]]\nname = "duty"\nurls = ["json://127.0.0.1:7/"]')
        self.environ["MEDMOST_LEGAL__PAPER_RECIPIENTS"] = "remd,fer,smev3,ferzl"
        self._is_federal = "gosuslugi.fer" in services
        if 'policy = "none"' in services:
            (directory / "secrets/gosuslugi.api-key").unlink()
            del self.environ["HOOK"]
        if self._is_federal:  # its one patient books the doctor several times
            self.environ["MEDMOST_SYSTEMS__GOSUSLUGI__FER__ONE_VISIT_PER_POSITION"] = "false"
            self._add_schedule()

    def _add_schedule(self):
        emias = self.clinic.system
        organization = fer_hub.record("organization", oid=fer_hub.CLINIC, parent_oid=None)
        emias.user_update("organizations", emias.live_refs("organizations")[0], organization)
        period = {"from_date": None, "to_date": None}
        emias.user_create("schedules", fer_hub.record("schedule", organization_oid=fer_hub.CLINIC, **period))
        now = SimpleNamespace(at=time.time())
        for hours in range(120, 288, 24):
            times = {"starts_at": fer_hub.at(now, hours), "ends_at": fer_hub.at(now, hours + 1)}
            emias.user_create("slots", fer_hub.record("slot", **times))
        emias.user_create("policies", fer_hub.record("policy", policy_number=PATIENT))

    def connect(self, patch):
        patch.setattr("medmost.systems.connect.create_transport", lambda _: self)
        patch.setattr(medmost_app, "create_transport", lambda _: self)
        patch.setattr("medmost.features.daily_work.notifications.notifier.recipients", lambda _: ("",))
        patch.setattr(ferzl, "AiohttpTransport", lambda **_: self)
        patch.setattr(asyncio, "create_subprocess_exec", self._start_signing_program)
        patch.setattr("medmost.sync.outbound.deliver.IDLE_SECONDS", 5.0)  # saves CPU time
        patch.setattr("medmost.sync.engine.engine.WATCH_SECONDS", 5.0)

    def serve(self, scenario):
        """Link the patients, and run a scenario beside the service."""

        async def prepare():
            for dictionary in samples().values() if self._is_federal else ():
                await self.app.database.write(
                    lambda tx, entry=dictionary: import_dictionary(tx, self.app.context, entry, "admin")
                )
            await self.link_patients([PATIENT] if self._is_federal else PATIENTS)

        self.run(prepare)
        return self.run(scenario, as_service=True)

    def _loops(self, stop):
        self.app.notifier._send = self._send_mail
        yield from super()._loops(stop)
        if self._is_federal:
            runner = BookingRunner(self.app)
            self.hub = fer_hub.HubCalls(runner.endpoint, runner.bookings, None)
            self.registry.endpoint = next(iter(registry_endpoint(self.app).values()), None)
            yield self._register_documents(stop)

    # ------------------------------------------------------------ the outside parts
    def fail(self, part, mode, applies=lambda _: True):
        self.failures[part] = (mode, applies)

    async def __call__(self, request):
        part = "esia" if "/aas/" in request.url else PORTS[urlsplit(request.url).port]
        mode, applies = self.failures.get(part, (None, None))
        if mode and applies(request):
            await asyncio.sleep(request.timeout if mode == "silent" else 0.01)
            if mode == "silent":
                raise NoResponse("timeout", arrived=True)
            status = {"down": 503, "denied": 403}.get(mode, mode)
            return HttpResponse(status, Headers({"Content-Type": "text/plain"}), b"the server's own text")
        if part in self.gateways:
            return await self.gateways[part](request)
        if part == "remd":
            return await self.registry(request)
        if part == "esia":
            (state,) = parse_qs(request.body.decode())["state"]
            tokens = {"access_token": "a", "id_token": "b", "state": state}
            return HttpResponse(200, Headers({}), orjson.dumps(tokens))
        message = read_message(request.body)
        self.received[part].append(message)
        if part == "smev3" and self.confirms:
            self._show_status(message)
        echoed = "".join(message.all("externalRequestId"))
        return _soap(f"<Response><externalRequestId>{echoed}</externalRequestId></Response>")

    async def close(self):
        return

    def _show_status(self, message):
        for ref in message.all("orderId"):
            row = {"id": 900, "statusId": 3, "title": "Исполнено", "date": message.all("eventDate")[0]}
            self.portal.user_update("requests", ref, with_portal_row(self.portal.doc("requests", ref), row))

    async def _register_documents(self, stop):
        while not stop.is_set():
            if self.confirms:
                await self.registry.work()
            await asyncio.sleep(30)

    async def _start_signing_program(self, *_, **__):
        """Stand in for the process, which cannot run in virtual time."""
        mode, _ = self.failures.get("signer", (None, None))
        if mode == "denied":
            raise PermissionError(13, "Permission denied")

        async def communicate(file):
            await asyncio.sleep(3600 if mode == "silent" else 0.1)
            return await self._doctor.sign_cms(file), b"the server's own text"

        return SimpleNamespace(
            returncode=1 if mode else 0 if self.doctors_sign else 75, communicate=communicate
        )

    async def _send_mail(self, _url, title, *_):
        mode, _ = self.failures.get("mail", (None, None))
        await asyncio.sleep(60 if mode == "silent" else 0.1)
        if mode == "down":
            raise ConnectionRefusedError
        self.received["mail"] += [] if mode else [title]
        return not mode

    # ------------------------------------------------------------ citizens and staff
    def add_document(self):
        result = clinic.record("result", policy_number=PATIENT)
        self.clinic.system.user_create("results", result | {"documentId": self._next()[1]})

    async def book(self, slot=0, address=None):
        """Book a free slot through the hub, and return whether that has succeeded."""
        if address is not None:
            return (await self.hub.call("GetPatientInfo", address=address)).response.status == 200
        await self.hub.identify(PATIENT)
        return (await self.hub.book((await self.hub.free_times())[slot])).code == "SUCCESS"

    def edit_last(self, collection, **members):
        emias = self.clinic.system
        ref = emias.live_refs(collection)[-1]
        emias.user_update(collection, ref, emias.doc(collection, ref) | members)

    async def complete_request(self):
        order = documents.new_document("gosuslugi", "requests", PATIENTS[0], (7000, 1), {"comment": "c"})
        self.portal.user_create("requests", order)
        emias = self.clinic.system
        await self.until(lambda: emias.live_refs("requests"), 600)
        at = datetime.fromtimestamp(int(time.time()), MOSCOW).isoformat()
        history = emias.doc("requests", emias.live_refs("requests")[-1])["history"]
        history = [*history, {"id": "e1", "statusId": 3, "title": "Исполнено", "at": at}]
        self.edit_last(
            "requests", history=history, statusId=3, statusName="Исполнено", statusAt=at, final=True
        )

    async def sign_in(self):
        """Return whether ESIA has exchanged a citizen's code. Other tests cover its tokens and accounts."""
        page = citizens_page(self.app)
        page._login._validator.subject = lambda *_: asyncio.sleep(0, "1")
        page._login._fetch_account = lambda *_: asyncio.sleep(0, SimpleNamespace(trusted=True, oid="1"))
        with suppress(MedmostError):
            cookie, url = await page.start_login(None, "en", uuid.uuid4().hex)
            return bool(await page.finish_login(cookie, {"state": parse_qs(url)["state"][0], "code": "c"}))
        return False

    def open_audit_window(self, minutes):
        start = datetime.fromtimestamp(time.time(), MOSCOW)
        self.environ["MEDMOST_AUDIT__AT"] = f"daily {start:%H:%M}-{start + timedelta(minutes=minutes):%H:%M}"

    async def audit_states(self):
        return [run["state"] for run in (await self.operate("runs.list", what="audit"))[1]]

    def poll(self):
        for side in self.app.systems:
            self.app.engine.poll_now(side)

    async def signs(self):
        """Return what staff and Prometheus can see."""
        status = await dispatch.run(self.app, ShowStatus())
        self.app.metrics.set_status(status)
        ports = console_ports(self.app)
        metrics = self.app.metrics.render().decode()
        return SimpleNamespace(
            status=status,
            exit_code=ShowStatus().exit_code(status),
            routes=[entry.route for entry in status.stalled_routes],
            overview=await overview(ports, "en", None),
            banners=[item.what for item in (await ports.conditions()).disruptions],
            is_ready=not await ports.ready(),
            alerts=re.findall(r'medmost_route_stalled\{code="(.*?)",route="(.*?)".* 1\.0', metrics),
        )
