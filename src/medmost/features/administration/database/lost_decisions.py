"""Compare a backup with the database that it replaces, and list the operators' decisions that it lacks."""

import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

import msgspec

from medmost.domain.rollout.stages import Stage
from medmost.features.rollout.stages import pause_store
from medmost.store import rollback
from medmost.store.controls import clinic_connections, stages
from medmost.store.controls.clinic_connections import LATER_KINDS, OTHERS, Connections
from medmost.store.transaction import Transaction

_LINKS: Final = (
    "SELECT id, consent_hash, state, suspension FROM link WHERE state NOT IN ('revoked', 'refused')"
)
_USERS: Final = "SELECT name, role, password, disabled_at, organization, second_factor IS NULL FROM account"


class LostDecisions(msgspec.Struct):
    """The decisions that were made after a backup.

    Attributes:
        before_start: The commands that repeat the restrictions.
        after_sync: The commands that allow writes again.
        links: The number of new or changed links, except withdrawals, which a restore repeats.
        users: The number of new or changed accounts.
    """

    before_start: list[str]
    after_sync: list[str]
    links: int
    users: int


class _Command(NamedTuple):
    text: str
    restricts: bool


def find_lost_decisions(
    previous: Transaction,
    backup: Transaction,
    *,
    initial_stages: Mapping[str, str],
    clinic_kinds: Sequence[str],
    now: float,
) -> LostDecisions | None:
    """Return the decisions that only `previous` has, or None if it does not continue the backup's history.

    `initial_stages` has the configured stage of each kind, which applies if the backup has none.
    """
    if not _continues(previous, backup):
        # After a loss, any command creates an empty database, whose defaults no operator has chosen.
        return None
    commands = [
        *_stage_commands(stages.stages(previous), stages.stages(backup), initial_stages),
        *_pause_commands(_pause_ends(previous, now), _pause_ends(backup, now), now),
        *_clinic_commands(clinic_connections.load(previous), clinic_connections.load(backup), clinic_kinds),
    ]
    return LostDecisions(
        before_start=[command.text for command in commands if command.restricts],
        after_sync=[command.text for command in commands if not command.restricts],
        links=_count_changed(previous, backup, _LINKS),
        users=_count_changed(previous, backup, _USERS),
    )


def _continues(previous: Transaction, backup: Transaction) -> bool:
    latest = backup.execute("SELECT writer FROM journal ORDER BY at DESC LIMIT 1").fetchone()
    position = rollback.query_position(backup, latest[0])() if latest else None
    return position is None or rollback.contains(previous, position)


def _count_changed(previous: Transaction, backup: Transaction, query: str) -> int:
    known = set(backup.execute(query))
    return sum(row not in known for row in previous.execute(query))


def _stage_commands(
    previous: stages.Stages, backup: stages.Stages, initial_stages: Mapping[str, str]
) -> Iterator[_Command]:
    order = list(Stage)
    changed = defaultdict[tuple[Stage, bool], list[str]](list)
    for kind, initial in initial_stages.items():
        restored = backup[kind].stage if kind in backup else Stage(initial)
        stage = previous[kind].stage
        if kind in previous and stage != restored:
            changed[stage, order.index(stage) < order.index(restored)].append(kind)
    for (stage, restricts), kinds in changed.items():
        yield _Command(f"medmost stage set {','.join(kinds)} {stage}", restricts)


def _pause_ends(tx: Transaction, now: float) -> dict[str, float]:
    """Return the end of each pause that has not expired. It is infinite if a user must end the pause."""
    ends = {target: pause.until or math.inf for target, pause in pause_store.active(tx).items()}
    return {target: end for target, end in ends.items() if end > now}


def _pause_commands(previous: dict[str, float], backup: dict[str, float], now: float) -> Iterator[_Command]:
    for target, end in previous.items():
        if end != backup.get(target):
            duration = "" if math.isinf(end) else f" --minutes {math.ceil((end - now) / 60)}"
            yield _Command(f"medmost pause {target}{duration}", restricts=end > backup.get(target, now))
    for target in sorted(backup.keys() - previous.keys()):
        yield _Command(f"medmost resume {target}", restricts=False)


def _clinic_commands(previous: Connections, backup: Connections, kinds: Sequence[str]) -> Iterator[_Command]:
    """Yield the commands that repeat each entry.

    An entry counts even if the backup gives its clinic the same state through `others`, because another
    command may change `others`. Only a command without `--kind` changes `LATER_KINDS`.
    """
    all_kinds = [*kinds, LATER_KINDS]
    clinics = defaultdict[tuple[bool, str], list[str]](list)
    for oid in sorted({oid for kind in all_kinds for oid in previous[kind].entries}):
        default = True if oid == OTHERS else None
        wanted = {kind: previous[kind].entries.get(oid, default) for kind in all_kinds}
        restored = {kind: backup[kind].entries.get(oid, default) for kind in all_kinds}
        if wanted == restored:
            continue
        was_disconnected_for_all = wanted[LATER_KINDS] is False and restored[LATER_KINDS] is not False
        if was_disconnected_for_all or len(set(wanted.values())) == 1:
            clinics[bool(wanted[LATER_KINDS]), ""].append(oid)
            restored = dict.fromkeys(all_kinds, wanted[LATER_KINDS])
        for kind in kinds:
            if wanted[kind] not in (None, restored[kind]):
                clinics[bool(wanted[kind]), f" --kind {kind}"].append(oid)
    for (connects, option), oids in clinics.items():
        action = "connect" if connects else "disconnect"
        yield _Command(f"medmost clinics {action} {' '.join(oids)}{option}", restricts=not connects)
