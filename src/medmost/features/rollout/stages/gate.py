"""Evaluation of a kind's gate: the criteria for promoting it to the next stage.

The thresholds are recorded when a trial round starts, so a change to the settings only applies from the next
round. This module collects the statistics, and `domain.rollout.criteria` does the calculations.
"""

import hashlib
import math
from collections.abc import Mapping
from decimal import Decimal
from typing import Any, Final

import msgspec
import orjson
from msgspec.structs import replace

from medmost.config.settings import GateSettings
from medmost.domain.kinds import Kind
from medmost.domain.record import BOTH, SYSTEM_NAMES, Side
from medmost.domain.rollout import criteria
from medmost.domain.rollout.criteria import (
    PROFILES,
    Condition,
    Count,
    CriterionName,
    Profile,
    TrialStatistics,
)
from medmost.domain.rollout.double_entry import direction_label
from medmost.domain.rollout.stages import Stage, trial_of
from medmost.domain.states import PairState
from medmost.features.federal.documents.dry_run import planned_documents
from medmost.features.rollout.stages import schemas as stages
from medmost.features.rollout.stages.warnings import gate_warnings
from medmost.mapping.version import kind_hash
from medmost.store import settings
from medmost.store.controls import comparisons, trials
from medmost.store.controls import stages as kind_stages
from medmost.store.controls.comparisons import EntryComparison
from medmost.store.controls.trials import Trial
from medmost.store.history import journal
from medmost.store.records import conflicts, counts
from medmost.store.records.consents import links
from medmost.store.records.refs import pair_id_for
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _

DAY = 86400.0
Refs = dict[str, str | None]
"""A record's references, keyed by system."""
AUDIT_SETTING_PREFIX = "gate.audit"
"""The prefix of the settings that store the time and differing pairs of each kind's last audit."""


# ---------------------------------------------------------------- thresholds
def profile_of(gate: GateSettings, kind: Kind) -> Profile:
    """Return the thresholds for a kind according to the current settings."""
    name = gate.profile if trial_of(kind.name) == Stage.DOUBLE_ENTRY else f"{gate.profile}-shadow"
    overrides = {
        threshold: type(getattr(PROFILES[name], threshold))(value)
        for threshold, value in gate.thresholds.items()
    }
    profile = replace(PROFILES[name], critical=gate.critical, set_aside=gate.set_aside, **overrides)
    return replace(profile, covered=required_operations(kind)) if profile.cover else profile


def required_operations(kind: Kind) -> tuple[str, ...]:
    """Return the operations that a trial must cover.

    These are a create on each side that accepts new records, and an update in each direction. Through
    КУ ФЭР, medmost sees only the citizens' requests, so the clinic's entries have no counterpart.
    """
    writes = (
        *(("create", side) for side in kind.creates),
        ("update", Side.EMIAS),
        ("update", Side.GOSUSLUGI),
    )
    return tuple(
        f"{name} {side.other[0]}->{side[0]}" for name, side in writes if side not in kind.on_demand_sides
    )


def start_round(
    tx: Transaction, context: Context, gate: GateSettings, kind: str, actor: str, *, reached: int = 0
) -> Trial:
    """Start a new trial round with the current thresholds, and record their hash in the journal first."""
    now = context.clock.now()
    thresholds = msgspec.to_builtins(profile_of(gate, context.declared_kind(kind)))
    profile = orjson.dumps(thresholds, option=orjson.OPT_SORT_KEYS)
    trial = Trial(
        kind=kind,
        round=trials.next_round(tx, kind),
        began_at=now,
        began_by=actor,
        mapping=kind_hash(context.mappings[kind].rule),
        profile=profile.decode(),
        digest=hashlib.sha256(profile).hexdigest(),
        stage_at=now,
        reached=reached,
    )
    entry = {
        "act": "gate.written",
        "kind": kind,
        "round": trial.round,
        "actor": actor,
        "profile": gate.profile,
    }
    journal.append(tx, context.writer, now, entry | {"gate": trial.digest, "mapping": trial.mapping[:12]}, [])
    trials.save(tx, trial)
    store_patience(tx, gate)
    return trial


def store_patience(tx: Transaction, gate: GateSettings) -> None:
    settings.set_setting(tx, trials.PATIENCE_SETTING, str(gate.patience))


# ---------------------------------------------------------------- current values
def collect_statistics(tx: Transaction, context: Context, trial: Trial, stage: Stage) -> TrialStatistics:
    """Collect the current statistics that the gate evaluates."""
    kind = trial.kind
    now = context.clock.now()
    statistics = TrialStatistics(is_shadow=trial_of(kind) is Stage.SHADOW)
    profile = recorded_profile(trial)
    for row in comparisons.sum_counters(tx, [kind], ("operation",), round_=trial.round):
        _add_counts(statistics.whole, row)
        statistics.cover[row["operation"]] = row["compared"]
        statistics.unreviewed += row["undecided"]
    for row in comparisons.sum_counters(tx, [kind], ("field",), round_=trial.round):
        _add_counts(statistics.fields.setdefault(row["field"], Count()), row)
    for comparison in comparisons.overdue_entries(tx, kind, trial.round):
        _exclude_unentered(statistics, comparison)
    statistics.population = _count_population(tx, context.declared_kind(kind)) or math.inf
    statistics.patients = comparisons.patients(tx, kind, trial.round)
    statistics.never = trial.never
    statistics.days = (now - trial.began_at) / DAY
    statistics.step = (now - trial.stage_at) / DAY if 0 < stage.share < 100 else None
    statistics.outages = {Side.GOSUSLUGI.value: trial.outages_g, Side.EMIAS.value: trial.outages_e}
    statistics.sides = tuple(side.value for side in BOTH if context.declared_kind(kind).is_remote(side))
    statistics.fresh_p95, statistics.fresh_p99 = (
        comparisons.lag(tx, kind, trial.round, share) for share in (0.95, 0.99)
    )
    statistics.conflicts = conflicts.count_open_before(tx, kind, now - profile.conflict_days * DAY)
    statistics.differences = _count_unexplained(tx, trial, context.declared_kind(kind))
    return statistics


def _exclude_unentered(statistics: TrialStatistics, comparison: EntryComparison) -> None:
    """Subtract a missing second entry, which is neither evidence nor an error. It remains unreviewed."""
    statistics.whole.of -= 1
    statistics.whole.medmost_errors -= 1
    statistics.cover[comparison.direction] -= 1
    for name in comparison.counted_fields:
        statistics.fields[name].of -= 1
        statistics.fields[name].medmost_errors -= name in comparison.differing


def _count_population(tx: Transaction, kind: Kind) -> int:
    """Return the number of patients whose records can be compared, or 0 if the kind has no patients."""
    if kind.is_policy:
        by_state = counts.by_kind(tx, "pair").get(kind.name, {})
        return sum(number for state, number in by_state.items() if state != PairState.CLOSED)
    return sum(count for __, count in links.count_by_scope(tx)) if kind.personal else 0


def recorded_profile(trial: Trial) -> Profile:
    """Return the thresholds that were recorded at the start of the trial round."""
    return msgspec.json.decode(trial.profile, type=Profile)


def _add_counts(count: Count, row: dict[str, Any]) -> None:
    count.of += row["compared"]
    count.medmost_errors += row["medmost"] + row["undecided"]
    count.people += row["gosuslugi"] + row["emias"]


def evaluate(tx: Transaction, context: Context, gate: GateSettings, kind: str) -> stages.Gate:
    """Evaluate a kind's gate and return each criterion's threshold and value, and the next stage."""
    stage = kind_stages.stages(tx)[kind].stage
    trial = trials.all_trials(tx).get(kind)
    result = stages.Gate(
        kind=kind,
        stage=stage,
        next=stage.next_stage,
        proposal=trials.proposals(tx).get(kind),
        documents=planned_documents(tx, kind) if stage == Stage.SHADOW else None,
    )
    if trial is None:
        return result
    statistics = collect_statistics(tx, context, trial, stage)
    profile = recorded_profile(trial)
    possible = required_operations(context.declared_kind(kind))  # the channel may have changed
    profile = replace(profile, covered=tuple(name for name in profile.covered if name in possible))
    conditions = criteria.gate(statistics, profile)
    result.open = criteria.is_gate_open(conditions)
    result.conditions = [_describe_condition(condition) for condition in conditions]
    result.forecast_days = criteria.days_until_open(conditions)
    if stage.compares:
        result.warnings = [warning.as_dict() for warning in gate_warnings(statistics, profile, conditions)]
    result.trial = stages.TrialCounts(
        round=trial.round,
        since=trial.began_at,
        by=trial.began_by,
        gate=trial.digest,
        mapping=trial.mapping[:12],
        opened_to=trial.reached,
        compared=statistics.whole.of,
        ours=statistics.whole.medmost_errors,
        people=statistics.whole.people,
        confirmed=sum(
            row["medmost"] for row in comparisons.sum_counters(tx, [kind], ("operation",), round_=trial.round)
        ),
        unreviewed=statistics.unreviewed,
        settings_changed=profile != profile_of(gate, context.declared_kind(kind)),
    )
    return result


def _describe_condition(condition: Condition) -> stages.GateCondition:
    message = format_condition(condition)
    value = condition.present if math.isfinite(condition.present) else None
    return stages.GateCondition(
        name=condition.name,
        subject=condition.subject,
        threshold=condition.threshold,
        holds=condition.holds,
        present=value,
        lacking=condition.lacking,
        forecast_days=criteria.days_until_open([condition]),
        ru=message.ru,
        en=message.en,
    )


# ---------------------------------------------------------------- the last audit
def record_audit_result(
    tx: Transaction, context: Context, kinds: list[str], differing: Mapping[str, list[Refs]]
) -> None:
    """Store the unexplained differences that an audit found.

    `differing` maps each kind to the references of its differing records. Records that belong to no pair are
    only counted.
    """
    for kind in kinds:
        pairs: list[int] = []
        unpaired = 0
        for refs in differing.get(kind, ()):
            pair_ids = {_find_pair_id(tx, kind, side, refs.get(side.value)) for side in BOTH} - {None}
            pairs += [pair for pair in pair_ids if pair is not None]
            unpaired += not pair_ids
        differences = {"at": context.clock.now(), "pairs": sorted(set(pairs)), "nobodys": unpaired}
        settings.set_setting(tx, f"{AUDIT_SETTING_PREFIX}.{kind}", orjson.dumps(differences).decode())


def _find_pair_id(tx: Transaction, kind: str, side: Side, ref: str | None) -> int | None:
    return pair_id_for(tx, kind, side.value, ref) if ref else None


def _count_unexplained(tx: Transaction, trial: Trial, kind: Kind) -> int | None:
    """Count the last audit's unexplained differences. Return None if no audit has run in this round."""
    stored = settings.setting(tx, f"{AUDIT_SETTING_PREFIX}.{trial.kind}")
    differences = orjson.loads(stored) if stored else None
    if differences is None or differences["at"] < trial.began_at:
        return None
    explained = comparisons.explained(tx, differences["pairs"])
    if kind.channel == "fer":  # the copy of a forwarded booking does not follow the clinic's later changes
        explained |= {comparison.pair for comparison in comparisons.of_pairs(tx, differences["pairs"])}
    return int(differences["nobodys"]) + len(set(differences["pairs"]) - explained)


# ---------------------------------------------------------------- formatting
_CRITERION_LABELS: Final[dict[CriterionName, Message]] = {
    "never": _("comparisons without a critical error (wrong patient, duplicate or lost record)"),
    "fidelity": _("evidence that medmost's error rate is negligible"),
    "fields": _("upper bound of the field's error rate"),
    "people": _("probability that medmost makes errors at least as often as manual entry"),
    "cover": _("comparisons of this operation"),
    "duration": _("days since the trial started"),
    "step": _("days at the current rollout share"),
    "outages": _("outages of this system that medmost recovered from"),
    "freshness": _("seconds between entering a record and medmost reading it"),
    "conflicts": _("conflicts that are overdue for review"),
    "review": _("differences and missing second entries to review (medmost entries list)"),
    "audit": _("unexplained differences in the last audit (medmost audit)"),
}
_MINIMUM_CRITERIA: Final = ("never", "fidelity", "cover", "duration", "step", "outages")


def format_condition(condition: Condition) -> Message:
    """Describe a criterion in Russian and English, with its threshold and current value."""
    label = _CRITERION_LABELS[condition.name]
    is_minimum = condition.name in _MINIMUM_CRITERIA
    present = condition.present
    if condition.name == "never" and condition.threshold == 0:
        label = _("critical errors (wrong patient, duplicate or lost record)")
        is_minimum = False
    if condition.name in ("duration", "step"):
        present = math.floor(present * 10) / 10
    if is_minimum:
        template = _("{prefix}{label}: {value} of {threshold}")
    else:
        template = _("{prefix}{label}: {value} (at most {threshold})")
    return template.format(
        prefix=verbatim("{subject}: ").format(subject=_subject(condition)) if condition.subject else "",
        label=label,
        value=verbatim(number(present)) if math.isfinite(present) else _("not measured"),
        threshold=number(condition.threshold),
    )


def _subject(condition: Condition) -> Message | str:
    if condition.name == "cover":
        return direction_label(condition.subject)
    return SYSTEM_NAMES[condition.subject] if condition.name == "outages" else condition.subject


def number(value: float) -> str:
    """Format a number compactly.

    Values of 100 and above are rounded down, so that they do not appear to reach a threshold too early.
    Smaller fractional values are rounded to three significant digits.
    """
    if value >= 1e15:
        return "> 10¹⁵"
    if float(value).is_integer():
        return f"{value:.0f}"
    if value >= 100:
        return str(math.floor(value))
    if value < 1e-6:
        return "< 0.000001"
    return format(Decimal(f"{value:.3g}"), "f")
