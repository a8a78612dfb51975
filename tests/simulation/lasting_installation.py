"""An installation with the default settings and the production connectors, in virtual time."""

import asyncio
import random
import shutil
import time
from collections import Counter
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime
from itertools import count
from pathlib import Path

import pytest

from medmost import bootstrap, dispatch
from medmost.config import load_config
from medmost.domain.kinds import BUILTIN_KINDS
from medmost.features.citizens.links.schemas import ImportLinks
from medmost.server.job_runner import run_job
from medmost.server.jobs import job_table
from medmost.server.run import operation_runner
from medmost.sync.engine.roles import ALL
from medmost.sync.remapping import remap
from medmost.systems import clock, connect
from medmost.systems.http.transport import HttpResponse
from simulation import documents, medmost_process, system_apis
from simulation.lasting_gateway import Gateway
from simulation.loop import SimLoop
from simulation.silent_clinic import SilentClinic
from simulation.system_model import EPOCH, Rules
from support import config_files
from support.memory import fhir, fhir_clinic

PATIENTS = [f"77564108341{number:05d}" for number in range(10)]
DOCTOR = documents.DOCTORS[0]
JOBS = (
    "forward_events",
    "review_routes",
    "check_ages",
    "verify_records",
    "confirm_suspicions",
    "reread_held_records",
)
LEGAL = (
    '[legal]\noperator = "Стенд"\npolicy_basis = "пример"\nbooking_basis = "пример"\n'
    'paper_recipients = ["remd", "fer", "smev3", "ferzl"]\n'
)


def _transport(system):
    async def send(request):
        path = "/" + request.url.split("/", 3)[3]
        return HttpResponse(*system.handle(request.method, path, request.headers, request.body))

    return send


def _values(system, collection, member):
    return Counter(system.doc(collection, ref).get(member) for ref in system.live_refs(collection))


class EmiasClinic:
    model = system_apis.Emias
    settings = 'base_url = "http://127.0.0.1:2"\n'

    def __init__(self, loop, directory):
        self.system = self.model(loop.time, Rules(unique=False, max_page_size=50), documents.natural_key)
        self.transport = _transport(self.system)
        self._add_directory(directory)
        for index, number in enumerate(PATIENTS):
            values = {"phone": "79100000000", "email": "a@example.ru", "insurer_name": "СМО"}
            values |= {"clinic_oid": documents.CLINIC, "last_name": documents.letters(index)}
            card = documents.new_document("emias", "policies", number, None, values)
            self.system.user_create("policies", card | {"birthDate": f"{1950 + index}-01-01"})

    def _add_directory(self, _directory):
        values = {"full_name": "ГП 1", "hours": "8-20"}
        self.system.user_create(
            "organizations", documents.new_document("emias", "organizations", "", documents.CLINIC, values)
        )

    def add_result(self, title, patient):
        values = {"title": title, "conclusion": "норма"}
        self.system.user_create("results", documents.new_document("emias", "results", patient, title, values))

    def booked(self):
        return _values(self.system, "visits", "comment")


class FileClinic(EmiasClinic):
    """A clinic that a system file describes. Its records refer to patients and doctors by ID."""

    model = SilentClinic
    settings = EmiasClinic.settings + 'system = "silent"\n'

    def _add_directory(self, directory):
        self.system.user_create("doctors", {"snils": DOCTOR, "name": "Врач"})
        files = Path(__file__).with_name("silent")
        shutil.copytree(files / "kinds", directory / "systems/silent/kinds")
        collections = "collections: {policy: policies, visit: visits, result: results}\n"
        (directory / "systems/silent.yaml").write_text((files / "system.yaml").read_text() + collections)

    def change_silently(self, title, /, **members):
        docs = {ref: self.system.doc("results", ref) for ref in self.system.live_refs("results")}
        (ref,) = (ref for ref, doc in docs.items() if doc["title"] == title)
        self.system.update_silently("results", ref, docs[ref] | members)

    def rename_silently(self, title, new_title):
        self.change_silently(title, title=new_title)


class FhirClinic:
    settings = f'base_url = "{fhir.BASE}"\nsystem = "fhir-r4"\n'

    def __init__(self, _loop, _directory):
        self.server = fhir.FhirServer()
        self._put(*fhir_clinic.directory())
        for index, number in enumerate(PATIENTS):
            identifier = [fhir_clinic.policy(number)]
            self._put(fhir_clinic.patient(number, identifier=identifier, birthDate=f"{1950 + index}-01-01"))

    def _put(self, *resources):
        self.server.now = datetime.fromtimestamp(time.time(), UTC)
        for resource in resources:
            self.server.put(resource)

    async def transport(self, request):
        self._put()
        return await self.server(request)

    def add_result(self, title, patient):
        subject = fhir_clinic.ref(f"Patient/{patient}")
        values = [
            fhir_clinic.observation(f"{title}-{n}", subject=subject, valueString="4,1") for n in range(8)
        ]
        references = [f"Observation/{value['id']}" for value in values]
        self._put(*values, fhir_clinic.report(*references, id=title, subject=subject, code={"text": title}))

    def change_silently(self, title, **members):
        self.server.records["DiagnosticReport"][title] |= members

    def rename_silently(self, title, new_title):
        self.change_silently(title, code={"text": new_title})

    def booked(self):
        return Counter(
            visit["comment"].split()[-2] for visit in self.server.records.get("Appointment", {}).values()
        )


CLINICS = {"emias": EmiasClinic, "file": FileClinic, "fhir": FhirClinic}


class Installation:
    """medmost between a portal and a clinic, each behind a gateway. The systems send no webhooks."""

    clinics = CLINICS
    jobs = JOBS
    max_seconds = 6 * 3600

    def __init__(self, loop, directory, clinic):
        self.loop = loop
        self.environ = dict(config_files.ENVIRON)
        self.notifications = []
        self._directory = config_files.write_config(directory)
        self._numbers = count()
        self.portal = system_apis.Gosuslugi(
            loop.time, Rules(unique=False, max_page_size=50), documents.natural_key
        )
        self.clinic = self.clinics[clinic](loop, directory)
        self.gateways = {
            "gosuslugi": Gateway(_transport(self.portal)),
            "emias": Gateway(self.clinic.transport),
        }
        main = config_files.MAIN.partition("[stages]")[0] + LEGAL + '[notices]\nlang = "en"\n[stages]\n'
        (directory / "medmost.toml").write_text(
            main + "".join(f'{kind} = "full"\n' for kind in BUILTIN_KINDS)
        )
        systems = config_files.SYSTEMS.replace('base_url = "http://127.0.0.1:8802"\n', self.clinic.settings)
        (directory / "systems.toml").write_text(systems.replace("openssl-gost", "ecdsa"))
        for name, text in zip(("key", "cert"), medmost_process.credentials(), strict=True):
            (directory / f"secrets/gosuslugi.{name}.pem").write_text(text)

    def connect(self, patch):
        """Send medmost's requests to the gateways."""
        patch.setattr(
            connect,
            "create_transport",
            lambda settings: self.gateways["emias" if hasattr(settings, "client_id") else "gosuslugi"],
        )

    async def link_patients(self, numbers=PATIENTS):
        rows = [
            {"oid": f"1{number[-9:]}", "policy_number": number, "consent": {"text": "бланк № 17"}}
            for number in numbers
        ]
        assert (await self.operate("sync"))[0] == 0
        assert (await self.operate(ImportLinks.operation, rows=rows))[0] == 0

    def configure_clinic(self, line):
        with (self._directory / "systems.toml").open("a") as file:
            file.write(line + "\n")

    def configure_fhir(self, options):
        (self._directory / "systems").mkdir(exist_ok=True)
        (self._directory / "systems/fhir-r4.yaml").write_text(f"extends: fhir-r4\nfhir: {{{options}}}\n")

    def use_quick_reads(self, seconds=5):
        self.environ["MEDMOST_POLL__QUICK"] = str(seconds)

    def run(self, scenario, *, as_service=False):
        """Start a process, and return the result of `await scenario()`."""
        return self.loop.run_until_complete(self._process(scenario, as_service))

    async def _process(self, scenario, as_service):
        async with bootstrap.open_app(load_config(self._directory, self.environ)) as self.app:
            self.app.context.random.seed(1)
            stop = asyncio.Event()
            tasks = [asyncio.create_task(loop) for loop in self._loops(stop)] if as_service else []
            try:
                return await asyncio.wait_for(scenario(), self.max_seconds)
            finally:
                stop.set()
                self.app.wakeup.notify_shutdown()
                await asyncio.gather(*tasks)

    def _loops(self, stop):
        app = self.app
        enqueue = app.notifier._enqueue
        app.notifier._enqueue = lambda state, new: self.notifications.extend(new) or enqueue(state, new)
        yield app.engine.run(stop, ALL)
        for job in job_table(app, operation_runner(app), stop, ALL):
            if job.name.endswith(self.jobs):
                yield run_job(app, replace(job, every=max(job.every, 10)), stop)

    async def operate(self, name, **arguments):
        """Return the exit code and the JSON response of an operation."""
        return await dispatch.operate(self.app, name, arguments)

    def command(self, name, **arguments):
        return self.run(lambda: self.operate(name, **arguments))

    def _next(self):
        self.loop.jump(1)
        number = next(self._numbers)
        return number, f"n{number}", PATIENTS[number % len(PATIENTS)]

    def add_result(self):
        _, title, patient = self._next()
        self.clinic.add_result(title, patient)
        return title

    def add_booking(self):
        number, comment, patient = self._next()
        slot = (1 + number // 100, 8 + number // 10 % 10, number % 10 * 4, DOCTOR)
        values = {"comment": comment, "room": "1", "doctor_name": "Врач"}
        self.portal.user_create(
            "visits", documents.new_document("gosuslugi", "visits", patient, slot, values)
        )
        return comment

    def copies(self):
        """Count the copies of each result and booking by its name."""
        return _values(self.portal, "results", "Наименование") + self.clinic.booked()

    async def until(self, condition, seconds):
        """Return how long it took for a condition to hold."""
        started_at = self.loop.now
        while not condition():
            statuses = {side: dict(gateway.statuses) for side, gateway in self.gateways.items()}
            assert self.loop.now - started_at < seconds, f"{self.copies().total()} copies after {statuses}"
            await asyncio.sleep(2)
        return self.loop.now - started_at

    async def until_copied(self, names, seconds):
        return await self.until(lambda: self.copies().keys() >= set(names), seconds)


@contextmanager
def virtual_time():
    """Yield an event loop whose time all clocks follow, and the `MonkeyPatch` that ends with it."""
    loop = SimLoop(random.Random(0), shuffles=False)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(time, "time", lambda: EPOCH + loop.now)
        patch.setattr(time, "monotonic", loop.time)
        patch.setattr(clock.MachineClock, "now", lambda _: datetime.fromtimestamp(time.time(), UTC))
        patch.setattr(remap, "POLL_SECONDS", 600.0)
        medmost_process.capture_logs(lambda _: None)
        try:
            yield loop, patch
        finally:
            loop.close_tasks()
            loop.close()


@contextmanager
def installation(directory, clinic):
    """Yield an installation in which every patient is linked."""
    with virtual_time() as (loop, patch):
        site = Installation(loop, directory, clinic)
        site.connect(patch)
        site.run(site.link_patients)
        yield site
