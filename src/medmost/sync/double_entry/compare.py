"""Double entry as it happens: a person's entry at one side waits for the second one at the other."""

from __future__ import annotations

from msgspec.structs import replace

from medmost.domain import double_entry
from medmost.domain.double_entry import RECORD
from medmost.domain.kinds import ENTERED_TWICE
from medmost.domain.record import Fields, Observation
from medmost.domain.rollout import Judged
from medmost.domain.stages import Stage
from medmost.domain.states import Hold, Presence
from medmost.store.controls import comparisons, trials
from medmost.store.controls import stages as kind_stages
from medmost.store.controls.comparisons import VOID, WAITING, Comparison
from medmost.store.controls.trials import Trial
from medmost.store.records.pairs import PairRow
from medmost.sync.double_entry.expected_write import close, compare_entry, unfit
from medmost.sync.pairs.unit_of_work import UnitOfWork

STAMPED_TO = 2.0
"""Seconds: one of the two systems tells its time by the second only, and clocks differ."""
MENDED = "mended"
"""Who judged, where a person put one of the two records right before anybody was asked."""


def note(work: UnitOfWork, row: PairRow, o: Observation, before: Fields | None, was: Presence) -> None:
    """A person has made this version: it answers what waits for it, mends what differed, or waits itself."""
    trial = _trial(work, row)
    held = row.pair.hold not in (None, Hold.REASSIGNED)
    if trial is None or held or (o.stamp and o.stamp.timestamp() + STAMPED_TO < trial.began_at):
        return
    names, mine = _entered(work, row, o, before), None
    for one in comparisons.standing_of(work.tx, row.pair.id):
        if one.verdict != WAITING:
            names = _remaining(names, one, one.differing)
            _look_again(work, row, one, o)
        elif one.source is o.side:
            mine = one
        else:
            names = _remaining(names, one, one.fields)
            _answer(work, row, one)
            if one.operation == "delete" and o.gone:
                return
    if mine is not None and not (o.gone and mine.answered):
        _go_on(work, row, mine, o, names)
    elif names or (o.gone and was == Presence.HERE):
        _begin(
            work, row, o, names, trial, "delete" if o.gone else "create" if was != Presence.HERE else "update"
        )


def _remaining(names: list[str], one: Comparison, about: tuple[str, ...]) -> list[str]:
    """What an entry brought besides what a standing comparison is about; all of a missing record."""
    whole = RECORD in one.differing or (one.verdict == WAITING and one.operation == "create")
    return [] if whole else [name for name in names if name not in about]


def _trial(work: UnitOfWork, row: PairRow) -> Trial | None:
    """The trial that this pair's entries count for; None where medmost writes it, or nobody enters it."""
    if row.pair.kind not in ENTERED_TWICE:
        return None
    if work.trials is None:
        stages = {kind: one.stage for kind, one in kind_stages.stages(work.tx).items() if one.stage.compares}
        running = trials.all_trials(work.tx) if stages else {}
        work.trials = {kind: (running[kind], stage) for kind, stage in stages.items() if kind in running}
    trial, stage = work.trials.get(row.pair.kind, (None, Stage.OBSERVE))
    return None if stage.writes(row.bucket) else trial


def _entered(work: UnitOfWork, row: PairRow, o: Observation, before: Fields | None) -> list[str]:
    """The fields that this version brought; those that do not fit the mapping are among them."""
    state, compared = row.pair.side(o.side), work.context.compared(o.kind)
    if o.gone:
        return []
    if state.now is None:
        return [name for name in compared if name in unfit(state)]
    return [
        name
        for name in double_entry.changed_fields(work.context.kind(o.kind), before, state.now)
        if name in compared
    ]


def _begin(
    work: UnitOfWork, row: PairRow, o: Observation, names: list[str], trial: Trial, operation: str
) -> None:
    """A comparison that waits for the second entry, where one is to come."""
    now, there, source = row.pair.side(o.side).now, row.pair.side(o.side.other), o.side
    if operation == "create" and there.presence == Presence.HERE:
        source = o.side.other  # the record was here alone: this is its second entry
    elif operation != "create" and there.presence != Presence.HERE:
        return  # the whole record is waited for, or lives at this side only
    elif operation == "update" and now is not None and there.now is not None:
        names = double_entry.differing(work.context.kind(o.kind), names, now, there.now)
        if not names:
            return  # one record was brought in line with the other
    one = Comparison(
        kind=o.kind, round=trial.round, pair=row.pair.id, source=source, operation=operation,
        fields=tuple(names if now is None else double_entry.non_empty(names, now, there.now)),
        organization=double_entry.organization(now or there.now), patient_index=row.patient_index,
        opened_at=work.now, lag=None if o.stamp is None else max(0.0, work.now - o.stamp.timestamp()),
        due_at=work.now + work.context.grace,
    )  # fmt: skip
    one = comparisons.save(work.tx, one)
    if source is not o.side:
        _answer(work, row, one)


def _go_on(work: UnitOfWork, row: PairRow, one: Comparison, o: Observation, names: list[str]) -> None:
    """The first entry was changed, or taken back, while the second one is waited for."""
    if o.gone or one.operation == "delete":
        comparisons.save(work.tx, replace(one, verdict=VOID, closed_at=work.now), one)
        return
    more = tuple(name for name in names if name not in one.fields)
    one = replace(one, fields=one.fields + more, due_at=work.now + work.context.grace)
    comparisons.save(work.tx, one)
    if one.answered:
        _answer(work, row, one)


def _answer(work: UnitOfWork, row: PairRow, one: Comparison) -> None:
    """The second entry.

    Where it is equal all is done; for the rest people have until the end of their time.
    """
    found = compare_entry(work.context, row, one)
    if found is not None and not found.differing:
        close(work.tx, work.context, replace(one, answered=True), found)
    elif not one.answered:
        comparisons.save(work.tx, replace(one, answered=True))


def _look_again(work: UnitOfWork, row: PairRow, one: Comparison, o: Observation) -> None:
    """Something differed, and now one of the two records is another: entered late, or put right."""
    found = compare_entry(work.context, row, one)
    if found is None:
        return
    late = RECORD in one.differing and RECORD not in found.differing
    if one.verdict == Judged.UNDECIDED and (late or found.differing):
        close(work.tx, work.context, replace(one, answered=one.answered or late), found)
    elif not found.differing:
        mended = replace(one, mended_at=work.now)
        if one.verdict == Judged.UNDECIDED:  # who put it right had it wrong
            mended = replace(mended, verdict=o.side.value, judged_at=work.now, judged_by=MENDED)
        comparisons.save(work.tx, mended, one)
