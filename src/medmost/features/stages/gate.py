"""The gate of a kind: what it has to show, what it shows now, and what is missing.

Thresholds count as they were written down when the counting began; a change of the settings holds from the
next beginning on. The arithmetic is `domain.rollout`; here are the numbers it is fed with.
"""

from __future__ import annotations

import hashlib
import math
from collections.abc import Mapping
from typing import Any, Final

import msgspec
import orjson
from msgspec.structs import replace

from medmost.config.settings import Gate
from medmost.domain import rollout
from medmost.domain.kinds import Kind
from medmost.domain.record import BOTH, Side
from medmost.domain.rollout import PROFILES, Condition, Count, CriterionName, Profile, TrialStatistics
from medmost.domain.stages import Stage, trial_of
from medmost.features.documents.dry_run import planned_documents
from medmost.features.stages import schemas as stages
from medmost.mapping.version import kind_hash
from medmost.store import settings
from medmost.store.controls import comparisons, trials
from medmost.store.controls import stages as kind_stages
from medmost.store.controls.trials import Trial
from medmost.store.history import journal
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

DAY = 86400.0
Refs = dict[str, str | None]
"""System -> its reference to a record."""
AUDITED = "gate.audit"
"""Setting that keeps, per kind, when the last audit was and which pairs it found differing."""


# ---------------------------------------------------------------- the conditions
def profile_of(gate: Gate, kind: Kind) -> Profile:
    """The thresholds of a kind as the settings have them now."""
    name = gate.profile if trial_of(kind.name) == Stage.DOUBLE_ENTRY else f"{gate.profile}-shadow"
    other = {one: type(getattr(PROFILES[name], one))(value) for one, value in gate.thresholds.items()}
    chosen = replace(PROFILES[name], critical=gate.critical, set_aside=gate.set_aside, **other)
    return replace(chosen, covered=ways(kind)) if chosen.cover else chosen


def ways(kind: Kind) -> tuple[str, ...]:
    """Operations that have to be seen: new records to each side that takes them, changes both ways."""
    return (*(f"create {side.other[0]}->{side[0]}" for side in kind.creates), "update g->e", "update e->g")


def begin(tx: Transaction, context: Context, gate: Gate, kind: str, actor: str, *, reached: int = 0) -> Trial:
    """Counting begins anew by the present thresholds of the settings: the journal gets their hash first."""
    former, now = trials.all_trials(tx).get(kind), context.clock.now()
    thresholds = msgspec.to_builtins(profile_of(gate, context.mappings[kind].kind))
    profile = orjson.dumps(thresholds, option=orjson.OPT_SORT_KEYS)
    trial = Trial(
        kind=kind, round=former.round + 1 if former else 1, began_at=now, began_by=actor,
        mapping=kind_hash(context.mappings[kind].rule), profile=profile.decode(),
        digest=hashlib.sha256(profile).hexdigest(), stage_at=now, reached=reached,
    )  # fmt: skip
    entry = {
        "act": "gate.written",
        "kind": kind,
        "round": trial.round,
        "actor": actor,
        "profile": gate.profile,
    }
    journal.append(tx, context.writer, now, entry | {"gate": trial.digest, "mapping": trial.mapping[:12]}, [])
    trials.keep(tx, trial)
    return trial


# ---------------------------------------------------------------- what it shows
def programme_of(tx: Transaction, context: Context, trial: Trial, stage: Stage) -> TrialStatistics:
    """Everything that the gate looks at, as it is now."""
    kind, now, found = trial.kind, context.clock.now(), TrialStatistics()
    profile = written(trial)
    for row in comparisons.numbers(tx, [kind], ("operation",), round_=trial.round):
        _add(found.whole, row)
        found.cover[row["operation"]] = row["compared"]
    for row in comparisons.numbers(tx, [kind], ("field",), round_=trial.round):
        _add(found.fields.setdefault(row["field"], Count()), row)
    found.patients = comparisons.patients(tx, kind, trial.round)
    found.never = trial.never
    found.days = (now - trial.began_at) / DAY
    found.step = (now - trial.stage_at) / DAY if 0 < stage.share < 100 else None
    found.outages = {Side.GOSUSLUGI.value: trial.outages_g, Side.EMIAS.value: trial.outages_e}
    found.fresh_p95, found.fresh_p99 = (
        comparisons.lag(tx, kind, trial.round, share) for share in (0.95, 0.99)
    )
    query = "SELECT COUNT(*) FROM conflict WHERE state = 'open' AND kind = ? AND opened_at < ?"
    found.conflicts = int(tx.execute(query, (kind, now - profile.conflict_days * DAY)).fetchone()[0])
    found.differences = _unexplained(tx, trial)
    return found


def written(trial: Trial) -> Profile:
    """The thresholds as they were written down when the counting began."""
    return msgspec.json.decode(trial.profile, type=Profile)


def _add(count: Count, row: dict[str, Any]) -> None:
    count.of += row["compared"]
    count.ours += row["medmost"] + row["undecided"]
    count.people += row["gosuslugi"] + row["emias"]


def look(tx: Transaction, context: Context, gate: Gate, kind: str) -> stages.Gate:
    """A kind's gate as people see it: every condition with threshold and value, and what comes next."""
    stage = kind_stages.stages(tx)[kind].stage
    trial = trials.all_trials(tx).get(kind)
    shown = stages.Gate(
        kind=kind, stage=stage, next=stage.next_stage, proposal=trials.proposals(tx).get(kind),
        documents=planned_documents(tx, kind) if stage == Stage.SHADOW else None,
    )  # fmt: skip
    if trial is None:
        return shown
    programme, profile = programme_of(tx, context, trial, stage), written(trial)
    conditions = rollout.gate(programme, profile)
    per_day = programme.whole.of / max(programme.days, 1 / 1440)
    shown.open = rollout.is_gate_open(conditions)
    shown.conditions = [_in_words(condition) for condition in conditions]
    shown.forecast_days = rollout.days_until_open(conditions, per_day)
    shown.trial = stages.TrialCounts(
        round=trial.round, since=trial.began_at, by=trial.began_by, gate=trial.digest,
        mapping=trial.mapping[:12], opened_to=trial.reached, compared=programme.whole.of,
        ours=programme.whole.ours, people=programme.whole.people,
        settings_changed=profile != profile_of(gate, context.mappings[kind].kind),
    )  # fmt: skip
    return shown


def _in_words(condition: Condition) -> stages.GateCondition:
    ru, en = sentence(condition)
    present = condition.present if math.isfinite(condition.present) else None
    return stages.GateCondition(**msgspec.structs.asdict(condition) | {"present": present}, ru=ru, en=en)


# ---------------------------------------------------------------- the last audit
def note_audit(
    tx: Transaction, context: Context, kinds: list[str], differing: Mapping[str, list[Refs]]
) -> None:
    """What an audit found without anybody knowing why: kind -> references by side."""
    for kind in kinds:
        pairs: list[int] = []
        nobodys = 0
        for refs in differing.get(kind, ()):
            found = {_pair_of(tx, kind, side, refs.get(side.value)) for side in BOTH} - {None}
            pairs += [pair for pair in found if pair is not None]
            nobodys += not found
        differences = {"at": context.clock.now(), "pairs": sorted(set(pairs)), "nobodys": nobodys}
        settings.set_setting(tx, f"{AUDITED}.{kind}", orjson.dumps(differences).decode())


def _pair_of(tx: Transaction, kind: str, side: Side, ref: str | None) -> int | None:
    query = "SELECT pair FROM alias WHERE kind = ? AND side = ? AND ref = ?"
    row = tx.execute(query, (kind, side.value, ref)).fetchone() if ref else None
    return row[0] if row else None


def _unexplained(tx: Transaction, trial: Trial) -> int | None:
    """Differences of the last audit that nobody has explained; None without an audit since the start."""
    kept = settings.setting(tx, f"{AUDITED}.{trial.kind}")
    differences = orjson.loads(kept) if kept else None
    if differences is None or differences["at"] < trial.began_at:
        return None
    return int(differences["nobodys"]) + len(
        set(differences["pairs"]) - comparisons.explained(tx, differences["pairs"])
    )


# ---------------------------------------------------------------- conditions in words
_WORDS: Final[dict[CriterionName, tuple[str, str]]] = {
    "never": (
        "сравнений без единого недопустимого события (чужой пациент, дубль, потеря)",
        "comparisons without a single never-event (another patient, a double, a loss)",
    ),
    "fidelity": (
        "доказательство (e-value), что ошибок medmost почти нет",
        "evidence (e-value) that medmost hardly ever errs",
    ),
    "fields": ("верхняя граница доли ошибок в поле", "upper bound of the error rate of the field"),
    "people": (
        "вероятность, что medmost ошибается не реже людей, вводящих вручную",
        "probability that medmost errs no less than people who enter by hand",
    ),
    "cover": ("сравнений этой операции", "comparisons of this operation"),
    "duration": ("дней с начала счёта", "days since the counting began"),
    "step": ("дней на нынешней доле", "days in the present share"),
    "outages": ("пережитых перерывов этой системы", "outages of this system lived through"),
    "freshness": ("секунд от ввода до чтения", "seconds from an entry to our reading it"),
    "conflicts": ("противоречий ждут решения дольше срока", "conflicts that wait for a person for too long"),
    "audit": (
        "необъяснённых различий в последней сверке (medmost audit)",
        "differences of the last audit that nobody explained (medmost audit)",
    ),
}
_MORE: Final = ("never", "fidelity", "cover", "duration", "step", "outages")


def sentence(one: Condition) -> tuple[str, str]:
    """A condition in Russian and English, with its threshold and present value."""
    ru, en = _WORDS[one.name]
    about = f"{one.subject}: " if one.subject else ""
    least = one.name in _MORE and not (one.name == "never" and one.threshold == 0)
    sign = "≥" if least else "≤"
    unknown = not math.isfinite(one.present)
    told_ru, told_en = ("не измерено", "not measured") if unknown else (number(one.present),) * 2
    return (
        f"{about}{ru} {sign} {number(one.threshold)}: {told_ru}",
        f"{about}{en} {sign} {number(one.threshold)}: {told_en}",
    )


def number(value: float) -> str:
    """Short, and never rounded up to a threshold that was not reached."""
    if value >= 1e15:
        return "> 10¹⁵"
    if float(value).is_integer():
        return f"{value:.0f}"
    if value >= 100:
        return str(math.floor(value))
    return f"{value:.3g}"
