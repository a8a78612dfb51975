"""The sentences that describe the effect of an operation."""

from collections.abc import Iterable
from types import MappingProxyType
from typing import Final, Protocol

from medmost.i18n.names import Lang, Titles, kind_name, system_name
from medmost.translation import Message
from medmost.translation import gettext as _

_WARNINGS: Final = {
    "delete": _("Deletes records in {system} ({kind}: {count})."),
    "overwrite": _("Overwrites data in {system} ({kind}: {count})."),
    "cancel": _("Cancels bookings in {system} ({kind}: {count})."),
    "retract": _(
        "Retracts documents, which {system} cannot delete ({kind}: {count}). Each stays on display until a "
        "doctor signs its canceling version, or REMD's operator withdraws it."
    ),
}
_REPORTS: Final = {
    "delete": _("Being deleted in {system} ({kind}: {count})."),
    "overwrite": _("Being overwritten in {system} ({kind}: {count})."),
    "cancel": _("Being canceled in {system} ({kind}: {count})."),
    "retract": _(
        "Still on display in {system} ({kind}: {count}). Each document gets a canceling version to sign, or "
        "a task with a letter to REMD's operator."
    ),
}


class _Damage(Protocol):
    @property
    def does(self) -> str: ...
    @property
    def system(self) -> str: ...
    @property
    def kind(self) -> str: ...
    @property
    def count(self) -> int: ...


class _Loss(Protocol):
    @property
    def text(self) -> Message: ...


class _Effect(Protocol):
    @property
    def damage(self) -> Iterable[_Damage]: ...
    @property
    def losses(self) -> Iterable[_Loss]: ...


def describe_damage(
    damage: Iterable[_Damage], lang: Lang, titles: Titles = MappingProxyType({}), *, is_done: bool = False
) -> list[str]:
    """Return a sentence for each deletion or overwrite, before the action or after it."""
    return [
        (_REPORTS if is_done else _WARNINGS)[part.does]
        .text(lang)
        .format(
            system=system_name(part.system, lang), kind=kind_name(part.kind, lang, titles), count=part.count
        )
        for part in damage
    ]


def effect_warnings(effect: _Effect, lang: Lang, titles: Titles = MappingProxyType({})) -> list[str]:
    """Return a sentence for everything that an operation deletes, overwrites or loses."""
    return describe_damage(effect.damage, lang, titles) + [loss.text.text(lang) for loss in effect.losses]
