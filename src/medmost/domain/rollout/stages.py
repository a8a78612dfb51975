"""Rollout stages. Writes are enabled for each kind in steps, for a growing percentage of patients."""

import zlib
from enum import StrEnum

from medmost.domain.errors import Fatal
from medmost.domain.kinds import DOUBLE_ENTRY_KINDS
from medmost.translation import EMPTY, Message
from medmost.translation import gettext as _

BUCKETS = 10_000


class Stage(StrEnum):
    """The rollout stage of a kind. `share` is the percentage of patients or objects that is written."""

    share: int
    ru: str
    en: str

    def __new__(cls, value: str, share: int = 0, description: Message = EMPTY) -> Stage:
        member = str.__new__(cls, value)
        member._value_ = value
        member.share = share
        member.ru, member.en = description
        return member

    STOPPED = (
        "stopped",
        0,
        _("the data type is neither read nor written"),
    )
    OBSERVE = (
        "observe",
        0,
        _("the data type is read and its records are paired; nothing is written"),
    )
    DOUBLE_ENTRY = (
        "double-entry",
        0,
        _("staff enter records in both systems, and medmost compares them with what it would have written"),
    )
    SHADOW = (
        "shadow",
        0,
        _("medmost shows what it would write, and operators review it"),
    )
    ROLL_OUT_1 = ("roll-out:1", 1, _("medmost writes 1 %"))
    ROLL_OUT_5 = ("roll-out:5", 5, _("medmost writes 5 %"))
    ROLL_OUT_25 = ("roll-out:25", 25, _("medmost writes 25 %"))
    ROLL_OUT_100 = (
        "roll-out:100",
        100,
        _("medmost writes everything: the last step before `full`"),
    )
    FULL = ("full", 100, _("medmost writes everything"))

    def writes(self, bucket: int) -> bool:
        """Return whether medmost writes the records in this bucket (see `bucket_of`)."""
        return bucket < self.share * (BUCKETS // 100)

    @property
    def compares(self) -> bool:
        """Return whether records that medmost does not write yet are compared or sampled."""
        return self in (Stage.DOUBLE_ENTRY, Stage.SHADOW) or 0 < self.share < 100

    @property
    def next_stage(self) -> Stage | None:
        """Return the stage after a trial or roll-out stage, or None for any other stage."""
        if self in (Stage.DOUBLE_ENTRY, Stage.SHADOW):
            return SHARES[0]
        sequence = (*SHARES, Stage.FULL)
        return sequence[sequence.index(self) + 1] if self in SHARES else None


SHARES = (Stage.ROLL_OUT_1, Stage.ROLL_OUT_5, Stage.ROLL_OUT_25, Stage.ROLL_OUT_100)


def trial_of(kind: str) -> Stage:
    """Return a kind's trial stage: double entry if users enter it in both systems, otherwise shadow."""
    return Stage.DOUBLE_ENTRY if kind in DOUBLE_ENTRY_KINDS else Stage.SHADOW


def stages_of(kind: str) -> tuple[Stage, ...]:
    """Return the valid stages for a kind, most restrictive first."""
    return (Stage.STOPPED, Stage.OBSERVE, trial_of(kind), *SHARES, Stage.FULL)


def stage_named(name: str, kind: str) -> Stage:
    """Return the stage with this name. Raise `Fatal` if it is not valid for the kind."""
    allowed = stages_of(kind)
    if name not in allowed:
        names = ", ".join(allowed)
        message = _("no such stage: {name}; expected one of {names} for {kind}")
        raise Fatal("MM-STAGE", message.format(name=name, names=names, kind=kind))
    return Stage(name)


def bucket_of(name: bytes) -> int:
    """Return the bucket (0 to 9,999) of a patient or object.

    The hash is stable, so a larger share always includes the buckets of a smaller one.
    """
    return zlib.crc32(name) % BUCKETS
