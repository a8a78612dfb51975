"""Find the placeholders of a search that can never have a value, so that their filters are omitted."""

from medmost.domain.record import Side
from medmost.mapping.compiler import KindMapping
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.adapter.paths import keys_at
from medmost.systems.adapter.patients import Patient
from medmost.systems.adapter.templates import names_in_body
from medmost.translation import Message
from medmost.translation import gettext as _


def unknown_placeholders(system: SystemFile | None, mapping: KindMapping, side: Side) -> list[str]:
    """Return the placeholders of a kind's search that name no member of a record that medmost writes."""
    kind = mapping.kind.name
    definition = None if system is None else system.for_kind(kind)
    if definition is None or (key := definition.find.key) is None or definition.fhir:
        return []
    paths = [location.at for field in mapping.rule.fields if (location := field.location(side))]
    paths += [constant.at for constant in mapping.rule.constants if constant.side is side]
    paths += [path for config in definition.ids.values() for path in (config.id, config.writes) if path]
    paths += [path for config in definition.times.values() for path in (config.date, config.time)]
    paths += Patient._fields if definition.lists_per_patient else ()
    members = {keys_at(path)[0] for path in paths}
    names = names_in_body(key.fields.get(kind) or key.form.get(kind) or {})
    return sorted({name for name in names if keys_at(name)[0] not in members})


def unknown_placeholder_message(names: list[str]) -> Message:
    return _(
        "`find.key` uses {names}, but the records have no such member, so the search is not filtered by it. "
        "Use the name of the record's own member"
    ).format(names=", ".join(f"{{{name}}}" for name in names))
