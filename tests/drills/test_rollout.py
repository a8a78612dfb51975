"""*Going live* and *Trials* (going-live.md, trials.md), from `observe` to `full`, with `init`'s settings.

The short form has the same thresholds, but fewer patients, and trials of only visits and results.
"""

# ruff: noqa: T201  # the manual quotes the printed figures

import asyncio
import time
from dataclasses import dataclass

import pytest

from drills.harness import DAY, HOUR, IS_FULL, MINUTE, Site
from drills.rollout_clinic import BOOKING_DAYS, EMIAS, FIRST_MONDAY, PORTAL, RolloutUsers, is_working_day
from medmost.config.defaults import write_defaults
from medmost.domain.kinds import BUILTIN_KINDS
from medmost.features.citizens.links.schemas import ImportLinks

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600)]


@dataclass(frozen=True)
class Size:
    """The patients, and the events per working day. `bookings` are made in each of the two systems."""

    patients: int
    linked: int
    bookings: int
    results: int
    consents: int
    shadow: tuple[str, ...] = ("result",)
    double_entry: tuple[str, ...] = ("visit",)
    vaccinations: int = 0
    policy_edits: int = 0
    requests: int = 0


SHORT = Size(patients=400, linked=350, bookings=14, results=26, consents=1)
FULL = Size(
    patients=6000,
    linked=3000,
    bookings=40,
    results=80,
    consents=5,
    shadow=("result", "vaccination"),
    double_entry=("policy", "visit", "request"),
    vaccinations=20,
    policy_edits=10,
    requests=6,
)
SIZE = FULL if IS_FULL else SHORT
CATEGORIES = {"LAB": "laboratory", "DIAG": "diagnostic"}
WRONG_MAPPINGS = {
    "visit": """\
extends: visit
fields:
  - name: patient_instructions
    gosuslugi: {at: Памятка, as: text}
""",
    "result": """\
extends: result
fields:
  - name: category
    codes:
      laboratory: {gosuslugi: Лабораторное, emias: {writes: LAB, reads: [DIAG]}}
      diagnostic: {gosuslugi: Диагностическое, emias: IMAGING}
    examples: []
""",
}


class RolloutSite(Site):
    """A clinic and its administrators. The clock skips the hours in which no user does anything."""

    jobs = ("forward_events", "TrialMonitor.step")

    def __init__(self, loop, directory, clinic, mappings=None):
        super().__init__(loop, directory, clinic)
        self._complete_settings(directory, mappings or {})
        self.users = RolloutUsers(self.portal, self.clinic.system)
        self.days_to_full = {}
        self.promoted = set()
        self._add_history()

    def _complete_settings(self, directory, mappings):
        settings = write_defaults(directory / "init")[0].read_text()
        for old, new in (
            ('name = "test"', 'name = "stand"'),
            ('operator = ""', 'operator = "Поликлиника"'),
            ('policy_basis = ""', 'policy_basis = "Договор"'),
        ):
            settings = settings.replace(old, new)
        (directory / "medmost.toml").write_text(settings)
        self.environ |= {f"MEDMOST_SYSTEMS__{side.upper()}__PER_MINUTE": "30000" for side in self.gateways}
        (directory / "kinds").mkdir()
        for kind, text in mappings.items():
            (directory / f"kinds/{kind}.yaml").write_text(text)

    def _add_history(self):
        users = self.users
        for index in range(SIZE.patients):
            self.loop.jump(60)
            patient = users.register(EMIAS)
            users.patients.append(patient)
            if index % 3 == 0:
                users.end(EMIAS, users.book(EMIAS, patient, past_time=time.time() // 60 * 60), "fulfilled")
                users.add_result(patient)
        users.unentered.clear()
        for day in range(BOOKING_DAYS):
            self._publish_slots(day)

    def _publish_slots(self, day):
        self.users.publish_slots(day, 3 * SIZE.bookings)

    async def call(self, name, **arguments):
        return (await self.operate(name, **arguments))[1]

    def skip_to(self, day, hour):
        """Skip ahead. Each day starts a minute later, so that a full day has passed since the same step."""
        self.loop.jump(max(0, FIRST_MONDAY + day * (DAY + MINUTE) + hour * HOUR - time.time()))

    async def settle(self):
        """Let the service poll, and wait until it has stopped writing."""
        writes = None
        while writes != self.users.writes:
            writes = self.users.writes
            await asyncio.sleep(12)
        for gateway in self.gateways.values():
            gateway.requests.clear()

    # ------------------------------------------------------------ administrators
    async def import_consents(self, number):
        patients = self.users.patients[len(self.users.linked) :][:number]
        rows = [
            {"oid": f"1{patient[-9:]}", "policy_number": patient, "consent": {"text": "бланк № 17"}}
            for patient in patients
        ]
        assert (await self.operate(ImportLinks.operation, rows=rows))[0] == 0
        self.users.linked += patients

    async def set_stage(self, kinds, stage):
        if "proposed" in await self.call("stage.set", kind=",".join(kinds), stage=stage, actor="anna"):
            await self.call("stage.approve", kind=",".join(kinds), actor="boris")

    async def go_live(self):
        self.skip_to(-1, 12)
        await self.call("sync", kind="policy")
        await self.import_consents(SIZE.linked)
        await self.set_stage(SIZE.shadow, "shadow")
        await self.set_stage([kind for kind in BUILTIN_KINDS if kind not in SIZE.shadow], "full")
        await self.call("migrate")
        self.skip_to(0, 7)
        await self.set_stage(SIZE.double_entry, "double-entry")

    async def gates(self):
        return {gate["kind"]: gate for gate in await self.call("gate.show") if gate["trial"]}

    async def unmet(self):
        """Return the unmet criteria of each data type that has not reached `full`."""
        return {
            kind: {row["name"]: row["en"] for row in gate["conditions"] if not row["holds"]}
            for kind, gate in (await self.gates()).items()
            if gate["next"]
        }

    async def promote(self, day):
        for kind, unmet in (await self.unmet()).items():
            if unmet.keys() <= {"audit"}:
                await self.call("audit", kind=kind)
                gate = (await self.gates())[kind]
                assert gate["open"], (day, await self.unmet())
                await self.set_stage([kind], gate["next"])
                self.promoted.add(kind)
                if gate["next"] == "roll-out:100":
                    await self.set_stage([kind], "full")
                    self.days_to_full[kind] = day + 1
                await self.settle()

    # ------------------------------------------------------------ staff and citizens
    async def enter_twice(self, day, hour):
        entries = [
            enter
            for kind, patient, enter in self.users.unentered
            if (await self.call("entries.needed", policy_number=patient))[kind] == "twice"
        ]
        self.users.unentered.clear()
        self.skip_to(day, hour)
        for enter in entries:
            enter()

    async def review(self):
        """Review the samples and differences. Staff make no mistake, so any difference is medmost's error."""
        for row in (await self.call("entries.list", limit=500))["rows"]:
            is_right = row["verdict"] == "asked" and await self._matches_source(row)
            await self.call("entries.judge", ids=[row["id"]], verdict="right" if is_right else "medmost")

    async def _matches_source(self, row):
        planned = (await self.call("entries.show", id=row["id"], values=True))["would_write"]
        sources = [
            item.doc for item in self.users.records(EMIAS, f"{row['kind']}s", planned["policy_number"])
        ]
        if row["kind"] == "vaccination":
            return planned["date"] in [doc["dateVaccination"] for doc in sources]
        expected = [(doc["documentId"], CATEGORIES[doc["type"]]) for doc in sources]
        return (planned["document_id"], planned["category"]) in expected

    def use_visits(self, side, bookings):
        users = self.users
        for index, visit in enumerate(users.changeable_visits(max(2, bookings // 6))):
            if index % 2:
                users.end(side, visit, "cancelled")
            else:
                users.move(side, visit)
        users.book_several(side, bookings)

    def add_other_records(self):
        users = self.users
        for patient in users.random.sample(users.patients, SIZE.results):
            users.add_result(patient)
        for patient in users.random.sample(users.patients, SIZE.vaccinations):
            users.vaccinate(patient)
        for index, patient in enumerate(users.random.sample(users.patients, SIZE.policy_edits)):
            side = PORTAL if index % 2 else EMIAS
            users.edit_policy(side, patient)
            if index < 2:
                users.register(side)
        for index in range(len(users.orders)):
            users.close_request(EMIAS if index else PORTAL)
        for patient in users.random.sample(users.linked, SIZE.requests):
            users.submit_request(patient)

    async def work(self, day):
        """Play a working day. The desk's last bookings get their second entries on the next working day."""
        await self.enter_twice(day, 8)
        self._publish_slots(day + BOOKING_DAYS)
        await self.settle()
        await self.import_consents(SIZE.consents)
        await self.review()
        await self.promote(day)
        self.skip_to(day, 15)
        self.users.finish_visits()
        self.use_visits(EMIAS, SIZE.bookings - 2)
        self.add_other_records()
        await self.settle()
        await self.enter_twice(day, 17)
        await self.settle()

    async def play(self, days):
        for day in range(days):
            if is_working_day(day):
                await self.work(day)
            self.skip_to(day, 19)
            self.use_visits(PORTAL, SIZE.bookings if is_working_day(day) else SIZE.bookings // 4)
            self.users.book_several(EMIAS, 2 if is_working_day(day) else 0)
            await self.settle()
            assert (await self.call("status"))["brakes"] == [], day
            assert "MM-GATE-BACK" not in self.notified(), day
            if not await self.unmet():
                break


def test_clinic_without_errors_reaches_full(tmp_path):
    with RolloutSite.create(tmp_path) as site:

        async def scenario():
            await site.play(90 if IS_FULL else 30)
            assert await site.unmet() == {}
            site.loop.jump(HOUR)
            await site.settle()
            for kind, gate in (await site.gates()).items():
                trial = gate["trial"]
                print(f"{kind}: full on day {site.days_to_full[kind]}, {trial['compared']} comparisons")
                assert (trial["round"], trial["ours"], trial["people"]) == (1, 0, 0)
            assert (await site.call("audit"))["findings"] == []

        site.run(site.go_live)
        site.run(scenario, as_service=True)
        assert site.days_to_full.keys() == {*SIZE.shadow, *SIZE.double_entry}
        assert max(site.days_to_full["visit"], site.days_to_full["result"]) <= 30
        site.users.assert_no_record_is_lost_or_duplicated()


@pytest.mark.release
def test_mapping_that_is_wrong_in_three_percent_is_not_promoted(tmp_path):
    with RolloutSite.create(tmp_path, mappings=WRONG_MAPPINGS) as site:

        async def scenario():
            await site.play(30)
            for kind in WRONG_MAPPINGS:
                trial = (await site.gates())[kind]["trial"]
                print(f"{kind}: {trial['ours']} errors in {trial['compared']} comparisons")
                assert 0 < trial["ours"] < 0.06 * trial["compared"]
                assert "never" not in (await site.unmet())[kind], "the sample is large enough"

        site.run(site.go_live)
        site.run(scenario, as_service=True)
        assert site.promoted.isdisjoint(WRONG_MAPPINGS)
