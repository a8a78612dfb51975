"""A city of twenty clinics, for the drills of a pilot."""

import asyncio
import re
from textwrap import dedent

from drills.harness import MINUTE
from drills.outside_parts import FEDERAL_SERVICES, FailingSite
from medmost.features.citizens.links.schemas import ImportLinks
from medmost.features.federal.documents.dictionaries.loader import import_dictionary
from medmost.server.run import registry_endpoint
from simulation import documents
from support.documents import clinic
from support.documents.samples import samples
from support.fakes import fer_hub
from support.paths import ROOT

PAGE = ROOT / "docs/en/clinics.md"
CLINICS = [*(f"1.2.643.5.1.13.13.12.2.77.{number}" for number in range(1, 20)), documents.CLINIC]
"""The OIDs of clinics 10 to 19 start with the digits of clinic 1, but they are not its departments."""
PILOT, WAVE, REST = CLINICS[:2], CLINICS[2:8], CLINICS[8:]
LABORATORY, NEIGHBOR = CLINICS[0], CLINICS[10]
CITIZENS = {"7756410834200001": "11223344595", "7756410834200002": "12345678964"}
"""The SNILS of each policy holder."""
REMD = (
    '[gosuslugi.channels]\nresult = "remd"\n' + FEDERAL_SERVICES[FEDERAL_SERVICES.index("[gosuslugi.remd]") :]
)


class City(FailingSite):
    """Twenty clinics with a history, their citizens, and two administrators. medmost is at `observe`."""

    jobs = ("forward_events", "run_requested_jobs", "reread_held_records")

    def __init__(self, loop, directory, clinic_name, has_remd):
        super().__init__(loop, directory, clinic_name, REMD if has_remd else "")
        settings = directory / "medmost.toml"
        settings.write_text(settings.read_text().replace('= "full"', '= "observe"'))
        self.has_remd = has_remd
        self.emias = self.clinic.system
        self.results = {}
        self.visits = {}
        self.bookings = []
        self.recalled = []
        for index, (number, snils) in enumerate(CITIZENS.items()):
            person = {
                "snils": snils,
                "last_name": documents.letters(100 + index),
                "clinic_oid": CLINICS[index],
            }
            self.emias.user_create("policies", fer_hub.record("policy", policy_number=number, **person))
        self.emias.user_delete("organizations", *self.emias.live_refs("organizations"))
        for oid in CLINICS:
            self.emias.user_create("organizations", fer_hub.record("organization", oid=oid, parent_oid=None))
            self.add_result(oid)
            self.add_visit("emias", oid)

    def _loops(self, stop):
        yield from super()._loops(stop)
        if self.has_remd:
            (self.registry.endpoint,) = registry_endpoint(self.app).values()
            yield self._register_documents(stop)

    async def wait(self):
        """Poll immediately, which saves CPU time, and give medmost and REMD a minute to deliver."""
        self.poll()
        await asyncio.sleep(MINUTE)

    # ------------------------------------------------------------ clinics and citizens
    def _next_record(self):
        number, name, _ = self._next()
        return number, f"[{name}]", list(CITIZENS)[number % len(CITIZENS)]

    def add_result(self, oid):
        _, name, patient = self._next_record()
        fields = {"document_id": name.strip("[]"), "conclusion": name, "organization_oid": oid}
        ref = self.emias.user_create("results", clinic.record("result", policy_number=patient, **fields))
        self.results[name] = (oid, ref)
        return name

    def cancel_result(self, name):
        _, ref = self.results[name]
        self.emias.user_update("results", ref, self.emias.doc("results", ref) | {"status": "CANCELLED"})
        self.recalled.append(name)

    def correct_result(self, name):
        """Replace a result's conclusion, and return its new name."""
        _, new_name, _ = self._next_record()
        self.results[new_name] = self.results[name]
        _, ref = self.results[name]
        self.emias.user_update("results", ref, self.emias.doc("results", ref) | {"conclusion": new_name})
        self.recalled.append(name)
        return new_name

    def add_visit(self, side, oid):
        number, name, patient = self._next_record()
        values = {"comment": name, "room": "1", "doctor_name": "Врач"}
        slot = (5 + number // 10, 8 + number % 10, 0, documents.DOCTORS[0])
        visit = documents.new_document(side, "visits", patient, slot, values)
        if side == "emias":
            self.emias.user_create("visits", visit | {"lpuOid": oid, "source": "REGISTRY"})
        else:
            self.portal.user_create("visits", visit | {"OID организации": oid})
            self.bookings.append(name)
        self.visits[name] = oid
        return name

    def names_in(self, system, collection):
        docs = (system.doc(collection, ref) for ref in system.live_refs(collection))
        return sorted(name for doc in docs for name in re.findall(r"\[n\d+\]", str(doc))[:1])

    async def shown_results(self):
        """Return the names of the results that citizens can open and that are not marked as canceled."""
        if self.has_remd:
            latest = set(self.registry.latest().values())
            uids = [uid for uid, file in self.registry.registered.items() if file in latest]
            texts = [(await self.registry.file(uid)).decode() for uid in uids]
        else:
            docs = [self.portal.doc("results", ref) for ref in self.portal.live_refs("results")]
            texts = [str(doc) for doc in docs if doc["Статус"] != "Отменён"]
        return sorted(name for text in texts for name in re.findall(r"\[n\d+\]", text)[:1])

    async def assert_shown(self, clinics=CLINICS, *, except_for=()):
        """Assert that citizens see only their bookings and these clinics' results and visits, once each."""
        results = [name for name, (oid, _) in self.results.items() if oid in clinics]
        assert await self.shown_results() == sorted(set(results) - set(except_for))
        visits = [name for name, oid in self.visits.items() if oid in clinics or name in self.bookings]
        assert self.names_in(self.portal, "visits") == sorted(visits)

    # ------------------------------------------------------------ administrators
    async def do(self, operation, **arguments):
        code, response = await self.operate(operation, **arguments)
        assert code == 0, f"{operation}: {response}"
        return response

    async def connect_clinics(self, clinics, kind=None):
        shown = await self.shown_results()
        await self.do("clinics.connect", clinics=clinics, kind=kind, actor="anna")
        await self.wait()
        assert await self.shown_results() == shown, "one user has connected a clinic"
        await self.do("clinics.connect", clinics=clinics, kind=kind, actor="boris")

    async def disconnected(self):
        return {row["oid"] for row in await self.do("clinics.activity") if row["disconnected_kinds"]}

    async def prepare(self):
        """Follow *Going live* up to the import of the consents."""
        for dictionary in samples().values() if self.has_remd else ():
            await self.app.database.write(
                lambda tx, entry=dictionary: import_dictionary(tx, self.app.context, entry, "admin")
            )
        await self.operate("sync")
        await self.import_consents()

    async def import_consents(self):
        rows = [
            {"oid": f"1{number[-9:]}", "policy_number": number, "consent": {"text": "бланк № 17"}}
            for number in CITIZENS
        ]
        await self.do(ImportLinks.operation, rows=rows)

    async def enable_writes(self):
        await self.do("stage.set", kind="all", stage="full", actor="anna")
        await self.do("stage.approve", kind="all", actor="boris")
        await self.do("migrate")

    def withhold(self, names):
        """Install the manual's overlay with the document numbers of these results."""
        overlay = dedent(re.search(r"```yaml\n(.*?) *```", PAGE.read_text(encoding="utf-8"), re.DOTALL)[1])
        numbers = ", ".join(name.strip("[]") for name in names)
        (self._directory / "kinds").mkdir(exist_ok=True)
        (self._directory / "kinds/result.yaml").write_text(re.sub(r"\[.*\]", f"[{numbers}]", overlay))

    async def assert_complete(self, kind=None):
        """Run the commands with which both procedures end."""
        await self.do("audit", kind=kind)
        assert (await self.do("documents.list", state="unsigned"))["rows"] == []
        assert await self.do("tasks.list") == []
