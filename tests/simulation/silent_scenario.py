"""A scripted run against a clinic that does not announce its changes."""

from medmost.sync.rereads import promises
from simulation.documents import STATUS
from simulation.silent_runs import AUDIT, SilentSimulation

UPCOMING = AUDIT.verify_upcoming


class Scenario(SilentSimulation):
    """A run whose only events are those of a script. All invariants are checked afterward."""

    def _next_clinic_fault(self):
        return

    def _check_times(self):
        return

    def _run_workload(self):
        self.run_for(30.0)
        self.script(self)
        self._workload_running = False

    def query(self, sql):
        return self.process.database.read_sync(lambda tx: tx.execute(sql).fetchall())

    def booked(self, system):
        docs = (system.doc("visits", ref) for ref in system.live_refs("visits"))
        return sum(doc[STATUS[system.side]] in ("Записан", "BOOKED") for doc in docs)

    def age(self, kind, group):
        promise = promises.Promise(kind, group, "verification", UPCOMING)
        now = self.process.context.clock.now()
        return self.process.database.read_sync(lambda tx: promises.ages(tx, {kind: [promise]}, now))[0]
