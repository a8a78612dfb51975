"""Generate a mapping overlay from drift findings, for a user to review and add to ``kinds/``."""

from collections.abc import Sequence
from typing import Any

import yaml

from medmost.domain.record import Side
from medmost.mapping.drift.classify import SchemaChange
from medmost.mapping.language import KindRule, RowField

HEAD = (
    "# Предложение medmost для нового формата системы. Проверьте (medmost mapping check, mapping diff),\n"
    "# скопируйте его в kinds/, перезапустите medmost и утвердите изменение: medmost mapping apply {kind}\n"
    "# Proposed by medmost for the system's new format. Review it (medmost mapping check, mapping diff),\n"
    "# copy it to kinds/, restart medmost and approve the change: medmost mapping apply {kind}\n"
)


def propose(rule: KindRule, found: Sequence[tuple[Side, SchemaChange]]) -> str | None:
    """Return an overlay for a kind, or None if no finding can be fixed by a mapping change."""
    fields: dict[str, dict[str, Any]] = {}
    notes: list[str] = []
    for side, finding in found:
        field = next((field for field in rule.fields if field.name == finding.field), None)
        change = location_patch(field, side, finding)
        if change is not None:
            fields.setdefault(finding.field, {"name": finding.field})[side.value] = change
        elif finding.risk != "safe":
            notes.append(_note(side, finding))
    if not fields:
        return None
    overlay = {"extends": rule.kind, "fields": list(fields.values())}
    text: str = yaml.safe_dump(
        overlay, allow_unicode=True, default_flow_style=False, sort_keys=False, width=110
    )
    return HEAD.format(kind=rule.kind) + "".join(notes) + text


def location_patch(field: RowField | None, side: Side, change: SchemaChange) -> dict[str, Any] | None:
    """Return the keywords that adapt a field's location to a change, or None if there are none."""
    location = field.location(side) if field is not None else None
    if location is None or "[]" in change.at + change.to:  # a field inside list rows
        return None
    if change.what == "renamed":
        also = [at for at in (location.at, *location.also) if at != change.to]
        return {"at": change.to, "or": also}
    if change.formats:
        return {"as": change.formats[0]}
    return None


def _note(side: Side, change: SchemaChange) -> str:
    return f"# {side.value}: {change.what} {change.field} ({change.at}) — требует проверки / needs review\n"
