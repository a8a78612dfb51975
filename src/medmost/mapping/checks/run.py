"""Semantic validation of a mapping file: references, compatible formats and reversible dictionaries.

Each problem is a Fatal ``MM-MAP-…`` error with the file, line and field, so the service never starts with an
invalid mapping. All errors of a stage are reported together. A stage runs only if the previous one passed.
"""

from collections.abc import Iterable, Iterator, Mapping

from medmost.domain.errors import Fatal
from medmost.domain.record import BOTH, Side
from medmost.files.validation import combine_errors
from medmost.files.yaml_source import YamlSource
from medmost.mapping.checks.errors import RuleErrors
from medmost.mapping.checks.examples import examples
from medmost.mapping.checks.fields import fields
from medmost.mapping.checks.kind import check_kind_settings
from medmost.mapping.checks.paths import check_paths
from medmost.mapping.clinical_parts import unknown_parts, with_system_members
from medmost.mapping.compiler import KindMapping, lens_of
from medmost.mapping.language import KindRule
from medmost.translation import gettext as _


class KindChecker:
    """A validator for one mapping file."""

    def __init__(
        self,
        rule: KindRule,
        source: YamlSource,
        kinds: Iterable[str],
        metadata_paths: Mapping[Side, frozenset[str]] | None = None,
    ) -> None:
        self.kinds = tuple(kinds)
        self.errors = RuleErrors(rule, source, metadata_paths)
        self.rule = with_system_members(rule, self.errors.envelope)

    def check(self) -> KindMapping:
        """Return the compiled mapping, or raise a single Fatal that lists every error."""
        failures = list(self.problems())
        if failures:
            raise combine_errors(failures)
        return KindMapping(self.rule)

    def problems(self) -> Iterator[Fatal]:
        """Yield the errors of the first validation stage that fails."""
        for stage in (self._names, lambda: check_kind_settings(self.errors, self.kinds), self._examples):
            count = 0
            for count, problem in enumerate(stage(), 1):  # noqa: B007  # used after the loop
                yield problem
            if count:
                return

    def _names(self) -> Iterator[Fatal]:
        """Validate the names, fields and paths that the later stages depend on."""
        rule = self.rule
        errors = self.errors
        if rule.kind != errors.source.path.stem:
            yield errors.error(
                "$.kind",
                "",
                _(t'the file name does not match the data type "{rule.kind}"'),
                [errors.source.path.stem],
            )
        for keyword in ("kind", "collection"):
            if not (name := getattr(rule, keyword)).replace("-", "_").isidentifier() or not name.isascii():
                yield errors.error(
                    f"$.{keyword}", "", _(t'invalid name "{name}": use Latin letters, digits and hyphens')
                )
        if not rule.fields:
            yield errors.error("$.fields", "", _("the data type has no fields"))
        for side, part in unknown_parts(rule):
            yield errors.error(
                f"$.clinical_parts.{side}", "", _(t'clinical_parts: no field is read from the part "{part}"')
            )
        yield from _check_duplicates(errors)
        yield from fields(errors)
        for side in BOTH:
            yield from check_paths(errors, rule.fields, side, "$.fields")

    def _examples(self) -> Iterator[Fatal]:
        return examples(self.errors, KindMapping(self.rule))


def _check_duplicates(errors: RuleErrors) -> Iterator[Fatal]:
    names: list[str] = []
    for index, field in enumerate(errors.rule.fields):
        if field.name in names:
            where = f"$.fields[{index}]"
            yield errors.error(where, field.name, _("the field is defined twice"))
        names.append(field.name)


# Validation across files
def check_across_kinds(files: Iterable[tuple[KindRule, YamlSource]]) -> list[Fatal]:
    """Return the conflicts between kinds. A duplicate is reported in the later file."""
    failures: list[Fatal] = []
    loaded = list(files)
    kinds = {rule.kind: rule for rule, __ in loaded}
    collections: dict[str, str] = {}
    for rule, source in loaded:
        errors = RuleErrors(rule, source)
        if (other := collections.setdefault(rule.collection, rule.kind)) != rule.kind:
            failures.append(
                errors.error(
                    "$.collection", "", _(t'the collection name is already used by the data type "{other}"')
                )
            )
        for name, parent in rule.parents.items():
            if parent in kinds and (error := _check_parent(errors, name, kinds[parent])) is not None:
                failures.append(error)
    return failures


def _check_parent(errors: RuleErrors, name: str, parent: KindRule) -> Fatal | None:
    """Check that the parent's natural key is a single field of the same type as the referencing field."""
    where = f"$.parents.{name}"
    if len(parent.key) != 1:
        return errors.error(
            where,
            name,
            _(t'the data type "{parent.kind}" has a composite key, so a single field cannot reference it'),
        )
    child_types = _canons(errors.rule, name)
    parent_types = _canons(parent, parent.key[0])
    if child_types == parent_types:
        return None
    type_names = " / ".join(sorted(child_types)), " / ".join(sorted(parent_types))
    return errors.error(
        where,
        name,
        _(
            'a field of type {type_name} cannot reference the data type "{kind}", whose key has type '
            "{other_type_name}"
        ).format(type_name=type_names[0], kind=parent.kind, other_type_name=type_names[1]),
    )


def _canons(rule: KindRule, name: str) -> set[str]:
    field = next(candidate for candidate in rule.fields if candidate.name == name)
    return {lens.canon for side in BOTH if (lens := lens_of(field, side)) is not None}
