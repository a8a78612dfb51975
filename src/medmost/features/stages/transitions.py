"""Stages of a kind: the gate permits, people open, and going back needs nobody."""

from __future__ import annotations

from msgspec.structs import replace

from medmost.config.settings import Gate
from medmost.domain import rollout
from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH
from medmost.domain.rollout import Count, TrialStatistics
from medmost.domain.stages import SHARES, Stage, stage_named, stages_of, trial_of
from medmost.domain.wait_reasons import WaitReason
from medmost.features.stages import gate as gates
from medmost.mapping.version import kind_hash
from medmost.operations.results import Proposal
from medmost.store.controls import brakes, comparisons, held_changes, trials
from medmost.store.controls import stages as kind_stages
from medmost.store.history import events, journal
from medmost.store.records import wakeups
from medmost.store.transaction import Transaction
from medmost.sync.guards import brakes as brake_checks
from medmost.sync.guards.brakes import THRESHOLD_CODES
from medmost.sync.pairs.context import Context

BACK = "MM-GATE-BACK"
"""Why a kind went back by itself; the notice ends when people move it on."""


def ask(
    tx: Transaction, context: Context, gate: Gate, kind: str, word: str, actor: str, *, deletes: bool = True
) -> dict[str, str]:
    """One person wants another stage.

    What writes no more than now is done at once; the rest waits for a second one. `deletes`: as `_move`.

    Raises:
        Fatal MM-STAGE: no such stage; MM-GATE-SHUT, MM-GATE-STEP: the gate does not permit it.
    """
    present, stage = _stage(tx, kind), stage_named(word, kind)
    if stage.share <= present.share:
        _move(tx, context, gate, kind, stage, actor, deletes=deletes)
        return {kind: stage}
    _permit(tx, context, gate, kind, stage)
    if gate.people == 1:
        _move(tx, context, gate, kind, stage, actor, deletes=deletes)
        return {kind: stage}
    one = Proposal(kind=kind, stage=stage, proposed_by=actor, proposed_at=context.clock.now())
    trials.propose(tx, one)
    entry = {"act": "stage.proposed", "kind": kind, "stage": stage, "actor": actor}
    journal.append(tx, context.writer, one.proposed_at, entry, [])
    return {kind: present, "proposed": stage, "by": actor, "next": f"medmost stage approve {kind}"}


def approve(tx: Transaction, context: Context, gate: Gate, kind: str, actor: str) -> dict[str, str]:
    """A second person opens what the first one proposed; the gate is looked at again.

    Raises:
        Fatal MM-STAGE-NONE: nothing is proposed; MM-STAGE-SAME: by the same person; MM-GATE-…: as `ask`.
    """
    one = trials.proposals(tx).get(kind)
    if one is None:
        raise Fatal(
            "MM-STAGE-NONE", f"Для типа данных {kind} ничего не предложено", f"nothing is proposed for {kind}"
        )
    if one.proposed_by == actor:
        raise Fatal(
            "MM-STAGE-SAME",
            f"Предложение сделал тот же человек ({actor}): открывает другой",
            f"the same person ({actor}) has proposed it: another one opens",
        )
    stage = Stage(one.stage)
    _permit(tx, context, gate, kind, stage)
    _move(tx, context, gate, kind, stage, actor, one.proposed_by)
    return {kind: stage}


def possible(tx: Transaction, context: Context, gate: Gate, kind: str) -> list[str]:
    """The stages that `ask` would take now, from the one that does least on."""
    present, found = _stage(tx, kind).share, list[str]()
    for stage in stages_of(kind):
        try:
            if stage.share > present:
                _permit(tx, context, gate, kind, stage)
        except Fatal:
            continue
        found.append(stage)
    return found


def _stage(tx: Transaction, kind: str) -> Stage:
    return kind_stages.stages(tx)[kind].stage


def _permit(tx: Transaction, context: Context, gate: Gate, kind: str, stage: Stage) -> None:
    """A kind on trial goes on by its gate, a share at a time.

    What was never tried, people open on their own.
    """
    trial = trials.all_trials(tx).get(kind)
    if trial is None or stage.share <= trial.reached:
        return
    step = next(step for step in SHARES if step.share > trial.reached)
    if stage.share > step.share:
        raise Fatal(
            "MM-GATE-STEP",
            f"Доля растёт по шагам: сейчас можно {step}",
            f"the share grows step by step: now it can be {step}",
        )
    shown = gates.look(tx, context, gate, kind)
    if not shown.open:
        lacking = [condition for condition in shown.conditions if not condition.holds]
        raise Fatal(
            "MM-GATE-SHUT",
            f"Переход типа данных {kind} пока невозможен: " + "; ".join(one.ru for one in lacking),
            f"the gate of {kind} is shut: " + "; ".join(one.en for one in lacking),
        )


def _move(
    tx: Transaction,
    context: Context,
    gate: Gate,
    kind: str,
    stage: Stage,
    actor: str,
    proposed_by: str = "",
    *,
    deletes: bool = True,
) -> None:
    """The stage changes in one transaction with its journal entry.

    A trial that begins counts from nothing. Safety stops that counted too much are released with it: who
    sets a stage has looked. Without `deletes` those stay on that hold deletions.
    """
    now, former = context.clock.now(), _stage(tx, kind)
    trial = trials.all_trials(tx).get(kind)
    if stage == trial_of(kind):
        trial = gates.begin(tx, context, gate, kind, actor)
    elif trial is not None:
        trials.keep(tx, replace(trial, stage_at=now, reached=max(trial.reached, stage.share)))
    kind_stages.set_stage(tx, kind, stage)
    trials.withdraw(tx, kind)
    held = [one for one in brakes.standing(tx) if one.kind == kind and one.code in THRESHOLD_CODES]
    if not deletes and held_changes.count(tx, [kind], "deletes"):
        held = []
    brake_checks.release(tx, context, held, actor)
    for side in BOTH:
        wakeups.release(tx, side.value, [WaitReason.STAGE])
    events.add_event(tx, now, "brake-ok", "", kind, BACK)
    entry = {"act": "stage.set", "kind": kind, "stage": stage, "from": former, "actor": actor}
    entry |= {"proposed_by": proposed_by} if proposed_by else {}
    entry |= {"gate": trial.digest} if trial is not None else {}
    journal.append(tx, context.writer, now, entry, [])


# ---------------------------------------------------------------- by itself
def must_return(tx: Transaction, context: Context, gate: Gate) -> dict[str, str]:
    """Kinds that must not write any longer: kind -> the condition that says so."""
    stages, found = kind_stages.stages(tx), {}
    judged_by = context.clock.now() - gate.patience
    for kind, trial in trials.all_trials(tx).items():
        if kind not in context.mappings or not stages[kind].stage.share:
            continue
        compared = Count(*comparisons.since(tx, kind, trial.round, trial.stage_at, judged_by))
        why = rollout.rollback_reason(
            TrialStatistics(whole=compared, never=trial.never), gates.written(trial)
        )
        if why is not None:
            found[kind] = str(why)
    return found


def go_back(tx: Transaction, context: Context, gate: Gate) -> dict[str, str]:
    """Those kinds return to their trial, and their counting begins anew: kind -> why."""
    gone = must_return(tx, context, gate)
    for kind, why in gone.items():
        now, stage = context.clock.now(), _stage(tx, kind)
        kind_stages.set_stage(tx, kind, trial_of(kind))
        trials.withdraw(tx, kind)
        events.add_event(tx, now, "brake", "", kind, BACK)
        entry = {"act": "stage.back", "kind": kind, "stage": trial_of(kind), "from": stage, "why": why}
        journal.append(tx, context.writer, now, entry | {"gate": trials.all_trials(tx)[kind].digest}, [])
        gates.begin(tx, context, gate, kind, "medmost")
    return gone


def renew(tx: Transaction, context: Context, gate: Gate) -> list[str]:
    """At start: kinds on trial whose mapping has changed begin anew.

    What the former one has shown proves nothing.
    """
    stages, begun = kind_stages.stages(tx), []
    running = trials.all_trials(tx)
    for kind, mapping in context.mappings.items():
        stage, trial = stages[kind].stage, running.get(kind)
        if not stage.compares and stage != Stage.FULL:
            continue
        if trial is None and stage == trial_of(kind):  # the settings put it there at the first start
            gates.begin(tx, context, gate, kind, "settings")
            begun.append(kind)
        elif trial is not None and trial.mapping != kind_hash(mapping.rule):
            gates.begin(tx, context, gate, kind, "mapping", reached=stage.share)
            begun.append(kind)
    return begun
