"""Validation errors that include the file, line, field, allowed values and a spelling suggestion."""

from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from pathlib import Path

from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.files.validation import suggest_spelling
from medmost.files.yaml_source import SYSTEM_FILE, YamlSource
from medmost.mapping.language import FieldRule, KindRule, RowField
from medmost.translation import Message, pgettext
from medmost.translation import gettext as _

MOVED = frozenset({"movedFrom", "movedTo"})
"""The keys that refer to a moved record's predecessor and successor in the built-in systems."""
_SYSTEMS = Path(__file__).parents[2] / "systems"


@cache
def builtin_metadata_paths(side: Side) -> frozenset[str]:
    """Return the paths of the record metadata, as defined in the file of the side's built-in system."""
    record = YamlSource(_SYSTEMS / f"{side.value}.yaml", SYSTEM_FILE).plain["record"]
    paths = (
        record["id"],
        record["version"]["at"],
        record["changed"]["at"],
        record["origin"],
        record["deleted"],
    )
    return frozenset(paths) | MOVED


class RuleErrors:
    """A factory for the validation errors of one mapping file."""

    def __init__(
        self, rule: KindRule, source: YamlSource, metadata_paths: Mapping[Side, frozenset[str]] | None = None
    ) -> None:
        """Initialize the factory. `metadata_paths` is given for systems that are not built in."""
        own = metadata_paths or {}
        self.envelope = {side: own[side] if side in own else builtin_metadata_paths(side) for side in Side}
        self.rule = rule
        self.source = source

    def field(self, name: str) -> FieldRule:
        return next(field for field in self.rule.fields if field.name == name)

    def keyword_path(self, name: str, keyword: str) -> str:
        """Return the path of a field's keyword in the file."""
        index = next(index for index, field in enumerate(self.rule.fields) if field.name == name)
        return f"$.fields[{index}].{keyword}"

    def preferred_path(self, where: str, *others: str) -> str:
        """Return the first conflicting path that the overlay defines, because the base file was valid."""
        return next((path for path in (where, *others) if self.source.own(path)), where)

    def error(self, where: str, field: str, message: Message, allowed: Iterable[object] = ()) -> Fatal:
        """Return an error for the line of `where`, which is a path in the file."""
        listed = ", ".join(str(value) for value in allowed)
        if listed:
            message = _(t"{message}; allowed: {listed}")
        return self.source.error("MM-MAP-RULE", self.source.line(where), field, message)

    def unknown(
        self, where: str, field: str, message: Message, keyword: str, allowed: Iterable[str]
    ) -> Fatal:
        """Return an error for an unknown name, with a suggestion if there is a close match.

        `ru` (in the genitive case) and `en` describe the type of the missing item.
        """
        allowed = list(allowed)
        near = suggest_spelling(keyword, allowed)
        listed = allowed if len(allowed) <= 40 else ()
        return self.error(where, field, _(t'unknown {message} "{keyword}"{near}'), listed)

    def known(self, name: str, where: str, field: str = "") -> Iterator[Fatal]:
        names = [rule.name for rule in self.rule.fields]
        if name not in names:
            yield self.unknown(where, field, pgettext("errors", "field"), name, names)

    def codes(self, field: RowField, states: Iterable[str], where: str) -> Iterator[Fatal]:
        for state in states:
            if state not in field.codes:
                yield self.unknown(where, field.name, _("value"), state, field.codes)
