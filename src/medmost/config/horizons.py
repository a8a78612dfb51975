"""Resolve the `horizon` settings against the mappings, which define the date fields of each kind."""

from collections.abc import Mapping

from medmost.domain.errors import Fatal
from medmost.domain.horizon import Horizon
from medmost.domain.kinds import BUILTIN_KINDS
from medmost.domain.record import BOTH
from medmost.mapping.compiler import KindMapping, lens_of
from medmost.mapping.formats import TIME_CANONS
from medmost.mapping.language import RowField
from medmost.translation import gettext as _


def horizons_of(days: Mapping[str, int], mappings: Mapping[str, KindMapping]) -> dict[str, Horizon]:
    """Return the horizon of each kind that has one.

    Raises:
        Fatal: MM-CFG-VALUE if a kind cannot have a horizon.
    """
    possible = _possible_horizons(mappings)
    absent = set(BUILTIN_KINDS) - mappings.keys()  # the clinic's system does not have them
    configured = {kind: number for kind, number in days.items() if number and kind not in absent}
    for kind in configured.keys() - possible.keys():
        names = ", ".join(possible)
        raise Fatal(
            "MM-CFG-VALUE",
            _(
                t"horizon.{kind}: a history horizon can be set only for {names}. Past slots are always "
                t"purged."
            ),
        )
    return {
        kind: Horizon(number, possible[kind].fields, possible[kind].row_fields)
        for kind, number in configured.items()
    }


def _possible_horizons(mappings: Mapping[str, KindMapping]) -> dict[str, Horizon]:
    """Return the date fields of the kinds that have any, do not expire, and are not referenced by others."""
    parents = {parent for mapping in mappings.values() for parent in mapping.kind.parents.values()}
    possible = {}
    for name, mapping in mappings.items():
        rules = mapping.rule.fields
        fields = tuple(rule.name for rule in rules if not rule.rows and _is_time(rule))
        row_fields = tuple((rule.name, row.name) for rule in rules for row in rule.rows if _is_time(row))
        if (fields or row_fields) and name not in parents and not mapping.kind.expires:
            possible[name] = Horizon(0, fields, row_fields)
    return possible


def _is_time(field: RowField) -> bool:
    return any((lens := lens_of(field, side)) is not None and lens.canon in TIME_CANONS for side in BOTH)
