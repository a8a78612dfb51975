"""Planted faults in verification, one for each invariant of the runs with a silent clinic."""

from medmost.domain.pairing import recreate_side
from medmost.domain.reads import rereads
from medmost.domain.reads.rereads import Verdict
from medmost.domain.record import Side
from medmost.sync.inbound import revisions, suspicions
from medmost.sync.pairs.replan import replan
from medmost.sync.rereads import current_versions
from simulation.faults import SHORT_FAULTS
from simulation.planted import Patch, violates, wrap

SHORT_RUN = {"forced": (SHORT_FAULTS,), "actions": 50}


@violates("late", **SHORT_RUN)
def earlier_timestamp_ignored(patch: Patch) -> None:
    def faulty(original, read, known):
        is_older = known.exists and read.version < known.version
        return Verdict.UNCHANGED if is_older else original(read, known)

    wrap(patch, revisions, "judge", faulty)


@violates("not-asked", **SHORT_RUN)
def deletion_taken_for_a_lost_booking(patch: Patch) -> None:
    def faulty(original, work, record, **options):
        verdict = original(work, record, **options)
        row = revisions.assess(work, record).row
        if verdict is Verdict.CONFIRMED and record.observation.gone and row.pair.kind == "visit":
            recreate_side(row.pair, Side.EMIAS)
            replan(work, row)
            return Verdict.SUSPECTED
        return verdict

    wrap(patch, suspicions, "admit", faulty)


@violates("removed", forced=(SHORT_FAULTS,), actions=100)
def one_response_believed(patch: Patch) -> None:
    def faulty(original, read, known):
        verdict = original(read, known)
        return Verdict.CURRENT if verdict is Verdict.SUSPECTED and read.digest == rereads.MISSING else verdict

    async def no_witness(*_):
        return None

    wrap(patch, revisions, "judge", faulty)
    patch(current_versions, "require_witness", no_witness)
