"""A clinic whose results can lose a field without new versions, and what its patient then sees."""

from copy import deepcopy

from medmost.features.daily_work.tasks import grouping
from support.memory.drift import held_fields
from support.memory.unannounced_clinic import DAY, sample, stops

LABEL = "confidentialityCode"


class Site:
    def __init__(self, env, verification, clinic):
        self.env = env
        self.verification = verification
        self.clinic = clinic

    async def verify(self):
        """Run a pass over all records, and the reads that follow it."""
        self.env.context.clock.skipped_seconds += DAY / 2 + 1
        await self.verification.run_due("all")
        for _ in range(2):
            await self.env.synchronize()
            self.env.context.clock.skipped_seconds += 301
            await self.verification.confirm_due()
        await self.env.synchronize()

    def shown(self, kind="result"):
        portal = self.env.gosuslugi
        return deepcopy({ref: portal.doc(kind, ref) for ref in portal.refs(kind)})

    def names(self):
        return {doc["Номер документа"] for doc in self.shown().values()}

    async def tasks(self):
        now = self.env.context.clock.now()
        tasks = await self.env.database.read(lambda tx: grouping.current(tx, None, now))
        return [(task.cause, task.severity) for task in map(grouping.summarize, tasks)]

    async def assert_quiet(self):
        assert (await held_fields(self.env), await stops(self), await self.tasks()) == ([], [], [])
        assert set(await self.env.states("result")) <= {"level", "withheld"}


class FileSite(Site):
    def add(self, name, label, days=0, **members):
        row = sample("result") | {"documentId": name, LABEL: label} | members
        self.clinic.add("results", name, row, days=days)

    @property
    def rows(self):
        return self.clinic.tables["results"]

    def lose(self, field, form="null", names=None):
        member = {"label": LABEL, "values": "observations", "note": "conclusion"}[field]
        for name in names or self.rows:
            self.rows[name][member] = None if form == "null" else type(self.rows[name][member] or "")()
            if form == "absent":
                del self.rows[name][member]
