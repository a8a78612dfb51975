"""Rules for a record whose system was restored from a backup (rule: restored-system).

A restored system reuses version numbers, and it reuses record IDs if they are sequential. The modification
time distinguishes such a version from the one that medmost has stored.
"""

from medmost.domain.kinds import Field, Kind, Owner, Style
from medmost.domain.pair import Pair
from medmost.domain.pairing import record_late_values, set_baseline
from medmost.domain.record import Fields, Observation, Reading, Side, SideState


def compare_times(stored_ms: int | None, observed_ms: int | None) -> int:
    """Return 1 if the observed modification time is later, -1 if it is earlier, and 0 otherwise.

    A missing time equals any other. Some responses omit fractions of a second, so a whole second equals
    every time that it may have been rounded from.
    """
    if stored_ms is None or observed_ms is None:
        return 0
    tolerance_ms = 999 if stored_ms % 1000 == 0 or observed_ms % 1000 == 0 else 1
    difference = observed_ms - stored_ms
    return 0 if abs(difference) <= tolerance_ms else 1 if difference > 0 else -1


def has_gone_back(state: SideState, observation: Observation, reading: Reading | None = None) -> bool:
    """Return whether a record is in a version that medmost saw replaced (rule: replaced-stays-replaced).

    A late commit has an unknown version. A composite version also falls while one of its parts is
    unreadable, but its time then stays. It also stays if a part loses its restriction in a restore, so a
    `reading` that lifts one needs no earlier time.
    """
    if observation.gone or not (state.was_deleted or state.earlier_versions):
        return False
    order = compare_times(state.modified_ms, observation.modified_ms)
    if state.was_deleted:
        return order <= 0 and observation.version <= state.version
    lifts_restriction = reading is not None and reading.strictness < state.strictness
    is_earlier = order < 0 or (order == 0 and lifts_restriction)
    return is_earlier and observation.version in state.earlier_versions


def was_entered_since(pair: Pair, since_ms: int) -> bool:
    """Return whether the clinic got a pair's record at or after a time, so an earlier backup lacks it.

    A booking reaches the clinic after it is filed, so the time of medmost's write counts too.
    """
    is_filed_later = pair.ownership.filing is not None and pair.ownership.filing.latest >= since_ms
    is_booking = pair.ownership.filing is not None and pair.ownership.filing.side is Side.GOSUSLUGI
    return is_filed_later or (is_booking and pair.emias.sent_at * 1000 >= since_ms)


def rewind_side(
    pair: Pair, kind: Kind, side: Side, version: int, fields: Fields | None, *, edited: bool
) -> None:
    """Prepare the pair to accept `version` with `fields`, although it is not newer than the stored version.

    If the record was not `edited` after the restore, its differences are lost updates, so the other side's
    values are sent again. Otherwise, each difference is either an edit or a lost update. Such a field is
    merged without a baseline, and an operator decides if the merge would overwrite the restored side's value.
    """
    state = pair.side(side)
    # The restore has lost an unconfirmed update, or it may still appear.
    if state.sent is not None and state.sent.op != "create":
        record_late_values(state, state.sent.fields)
        state.sent = None
    state.version = version - 1
    state.unstored_version = -1
    if state.current is None or fields is None:
        return
    for field in kind.fields:
        if field.only is None and fields.get(field.name) != state.current.get(field.name):
            _rewind_field(pair, kind, side, field, fields.get(field.name), edited=edited)


def _rewind_field(pair: Pair, kind: Kind, side: Side, field: Field, value: object, *, edited: bool) -> None:
    """Set the baselines of a field that has another `value` in the restored record than in the stored one."""
    name = field.name
    state = pair.side(side)
    other = pair.side(side.other)
    state.late_values.pop(name, None)
    is_restored_again = name not in (other.baseline or {}) and name in (state.baseline or {})
    # Without its baseline, the other side's value counts as a change, and is sent again.
    (other.baseline or {}).pop(name, None)
    # The clinic's history of a request is shorter. This baseline tells lost rows from deleted ones.
    if field.style is Style.GROW and side is Side.EMIAS:
        if not is_restored_again:
            set_baseline(state, name, (state.current or {}).get(name))
        return
    # The record has its old value again, which must not count as an edit.
    if not edited:
        set_baseline(state, name, value)
        return
    # Staff have saved the record since the restore, so the value may be their edit.
    (state.baseline or {}).pop(name, None)
    is_two_way = field.style is Style.REPLACE and kind.source is None and field.source is None
    would_be_overwritten = field.owner is not Owner.LATEST and field.owner.value == side.other.value
    if is_two_way and would_be_overwritten and value is not None and name not in pair.review_fields:
        pair.review_fields.append(name)
