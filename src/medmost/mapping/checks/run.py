"""What a mapping file must keep to beyond its words:
names that exist, formats that agree, dictionaries that turn back.

Every problem is a Fatal ``MM-MAP-…`` with file, line and field: a wrong mapping never starts. All problems
of a file are told at once; a stage that builds on a sound one waits for it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH, Side
from medmost.files.validation import together
from medmost.files.yaml_source import Located
from medmost.mapping.checks.errors import RuleErrors
from medmost.mapping.checks.examples import examples
from medmost.mapping.checks.fields import fields
from medmost.mapping.checks.kind import whole
from medmost.mapping.checks.paths import places
from medmost.mapping.clinical_parts import unknown_parts, with_system_members
from medmost.mapping.compiler import KindMapping, lens_of
from medmost.mapping.language import KindRule


class KindChecker:
    """One file's rules with their places."""

    def __init__(
        self,
        rule: KindRule,
        located: Located,
        kinds: Iterable[str],
        own_places: Mapping[Side, frozenset[str]] | None = None,
    ) -> None:
        self.kinds = tuple(kinds)
        self.say = RuleErrors(rule, located, own_places)
        self.rule = with_system_members(rule, self.say.envelope)

    def check(self) -> KindMapping:
        """The mapping where all is well; else one Fatal with every problem found, each in its own line."""
        found = list(self.problems())
        if found:
            raise together(found)
        return KindMapping(self.rule)

    def problems(self) -> Iterator[Fatal]:
        """Each problem with its own line."""
        for stage in (self._names, lambda: whole(self.say, self.kinds), self._examples):
            count = 0
            for count, problem in enumerate(stage(), 1):  # noqa: B007  # asked for after the loop
                yield problem
            if count:
                return

    def _names(self) -> Iterator[Fatal]:
        """Names that the rest is asked by."""
        rule, say = self.rule, self.say
        if rule.kind != say.located.path.stem:
            yield say.wrong(
                "$.kind",
                "",
                f"тип данных «{rule.kind}» в файле другого имени",
                f'the data type "{rule.kind}" stands in a file of another name',
                [say.located.path.stem],
            )
        for word in ("kind", "collection"):
            if not (name := getattr(rule, word)).replace("-", "_").isidentifier() or not name.isascii():
                yield say.wrong(
                    f"$.{word}",
                    "",
                    f"имя «{name}»: латинские буквы, цифры, -",
                    f'name "{name}": latin letters, digits, -',
                )
        if not rule.fields:
            yield say.wrong("$.fields", "", "у типа данных нет полей", "the data type has no fields")
        for side, part in unknown_parts(rule):
            yield say.wrong(
                f"$.clinical_parts.{side}",
                "",
                f"clinical_parts: ни одно поле не читается из части «{part}»",
                f'clinical_parts: no field is read from the part "{part}"',
            )
        yield from _doubles(say)
        yield from fields(say)
        for side in BOTH:
            yield from places(say, rule.fields, side, "$.fields")

    def _examples(self) -> Iterator[Fatal]:
        return examples(self.say, KindMapping(self.rule))


def _doubles(say: RuleErrors) -> Iterator[Fatal]:
    names: list[str] = []
    for number, field in enumerate(say.rule.fields):
        if field.name in names:
            where = f"$.fields[{number}]"
            yield say.wrong(where, field.name, "поле описано дважды", "the field is described twice")
        names.append(field.name)


# ---------------------------------------------------------------- what files must agree in
def family(files: Iterable[tuple[KindRule, Located]]) -> list[Fatal]:
    """Problems between kinds, each at the line of the file that is later in order."""
    found: list[Fatal] = []
    read = list(files)
    kinds = {rule.kind: rule for rule, _ in read}
    collections: dict[str, str] = {}
    for rule, located in read:
        say = RuleErrors(rule, located)
        if (other := collections.setdefault(rule.collection, rule.kind)) != rule.kind:
            ru, en = (
                f"собрание уже у типа данных «{other}»",
                f'the collection belongs to the data type "{other}"',
            )
            found.append(say.wrong("$.collection", "", ru, en))
        for name, parent in rule.parents.items():
            if parent in kinds and (wrong := _parent(say, name, kinds[parent])) is not None:
                found.append(wrong)
    return found


def _parent(say: RuleErrors, name: str, parent: KindRule) -> Fatal | None:
    """A child finds its parent by the parent's whole natural key: one field, alike on both sides."""
    where = f"$.parents.{name}"
    if len(parent.key) != 1:
        return say.wrong(
            where,
            name,
            f"у типа данных «{parent.kind}» ключ из нескольких полей: им не назвать родителя",
            f'the data type "{parent.kind}" has a key of several fields: no single one names a parent',
        )
    ours, theirs = _canons(say.rule, name), _canons(parent, parent.key[0])
    if ours == theirs:
        return None
    sorts = " / ".join(sorted(ours)), " / ".join(sorted(theirs))
    return say.wrong(
        where,
        name,
        f"поле рода {sorts[0]} не называет тип данных «{parent.kind}»: его ключ рода {sorts[1]}",
        f'a field of sort {sorts[0]} does not name the data type "{parent.kind}": '
        f"its key is of sort {sorts[1]}",
    )


def _canons(rule: KindRule, name: str) -> set[str]:
    field = next(one for one in rule.fields if one.name == name)
    return {lens.canon for side in BOTH if (lens := lens_of(field, side)) is not None}
