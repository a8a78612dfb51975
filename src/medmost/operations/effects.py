"""The effect of an operation: its targets, what it deletes or overwrites, and its other losses.

A page or a command displays the effect and sends its digest back. The operation computes the effect again in
its transaction, and writes nothing if the digests differ.
"""

import hashlib
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Final, Literal, Protocol

from msgspec import Struct, json

from medmost.domain.errors import Fatal
from medmost.domain.kinds import Ending, Kind
from medmost.domain.record import Side
from medmost.translation import EMPTY, Message, join
from medmost.translation import gettext as _

ASK: Final = "?"
"""In `seen`, the prefix of a digest whose warning was not displayed. Alone, it stands for any effect."""


Harm = Literal["delete", "overwrite", "cancel", "retract"]
"""A booking through КУ ФЭР can only be canceled, and a document in РЭМД only retracted."""
_INSTEAD_OF_DELETION: Final[dict[Ending, Harm]] = {Ending.STATUS: "cancel", Ending.VERSION: "retract"}


class Damage(Struct, frozen=True, order=True):
    """The number of records of one kind that an operation deletes or overwrites in one system."""

    does: Harm
    system: str
    kind: str
    count: int = 1


class _Mapped(Protocol):
    @property
    def kind(self) -> Kind: ...


class Loss(Struct, frozen=True):
    """Another loss, such as a trial. The digest covers only `key`, so `text` may have a growing count."""

    key: str
    text: Message


class Effect(Struct, frozen=True):
    """What an operation would do now. An effect without targets changes nothing.

    Attributes:
        targets: The stable ID of each target, the chosen outcome, and a version or a keyed hash of the values
            to be written. They contain no values of a patient, and nothing that ordinary traffic changes.
        summary: A sentence that describes the action. The digest does not cover it.
        skipped: The number of records that are left alone, because they have changed since the user saw them.
            The digest does not cover it.
    """

    targets: tuple[str, ...] = ()
    damage: tuple[Damage, ...] = ()
    losses: tuple[Loss, ...] = ()
    summary: Message = EMPTY
    skipped: int = 0

    @property
    def is_empty(self) -> bool:
        return not self.targets

    @property
    def asks(self) -> bool:
        """Whether the user must confirm the action."""
        return bool(self.damage or self.losses)

    @property
    def digest(self) -> str:
        covered = (sorted(self.targets), sorted(self.damage), sorted(loss.key for loss in self.losses))
        return hashlib.sha256(json.encode(covered)).hexdigest()[:16]

    def check(self, seen: str | None) -> None:
        """Check that the user has seen this effect. `seen` lists the digests that a form displayed.

        Raises:
            Unconfirmed: The effect has changed, or the user has not yet confirmed its warning.
        """
        if seen is None or self.is_empty:
            return
        digests = seen.split()
        if self.digest in digests or (ASK in digests and not self.asks):
            return
        if ASK in digests or ASK + self.digest in digests:
            raise Unconfirmed("MM-ACTION-CONFIRM", _("This action needs a confirmation."), self)
        message = _("Nothing was done, because the situation has changed since you saw it. Review it again.")
        raise Unconfirmed("MM-ACTION-STALE", message, self)


class Unconfirmed(Fatal):
    """The refusal of an operation whose current `effect` the user has not confirmed."""

    def __init__(self, code: str, message: Message, effect: Effect) -> None:
        super().__init__(code, message)
        self.effect = effect


def combined(parts: Sequence[Effect]) -> Effect:
    """Return the effect of several changes that are made together."""
    return Effect(
        targets=tuple(target for part in parts for target in part.targets),
        damage=total_damage(damage for part in parts for damage in part.damage),
        losses=tuple(loss for part in parts for loss in part.losses),
        summary=join(" ", (part.summary for part in parts if part.summary.en)),
    )


def as_channels_do(mappings: Mapping[str, _Mapped], parts: Iterable[Damage]) -> tuple[Damage, ...]:
    """Return `total_damage`, in which each deletion at Gosuslugi is what its channel does instead."""

    def harm(part: Damage) -> Harm:
        if (part.does, part.system) != ("delete", Side.GOSUSLUGI) or part.kind not in mappings:
            return part.does
        return _INSTEAD_OF_DELETION.get(mappings[part.kind].kind.ending, part.does)

    return total_damage(Damage(harm(part), part.system, part.kind, part.count) for part in parts)


def total_damage(parts: Iterable[Damage]) -> tuple[Damage, ...]:
    """Add up the counts of each action, system and kind."""
    counts = Counter[tuple[Harm, str, str]]()
    for part in parts:
        counts[part.does, part.system, part.kind] += part.count
    return tuple(Damage(*key, count) for key, count in sorted(counts.items()) if count)
