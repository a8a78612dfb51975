"""Terminal output for mapping differences, schema drift and crosswalks."""

from __future__ import annotations

from typing import Any

from rich.text import Text

from medmost.domain.values.pair_ids import format_pair_id
from medmost.features.mappings.diff_text import OUTCOMES
from medmost.terminal.formatting import display_name
from medmost.terminal.output import lang, localized, out, print_localized
from medmost.translation import gettext as _
from medmost.translation import verbatim


def outcome(change: str) -> str:
    """Return a readable description of an outcome such as ``carry emias phone``."""
    verb, __, rest = change.partition(" ")
    return f"{localized(OUTCOMES.get(verb, verbatim(verb)))}: {rest}"


def show_difference(found: list[dict[str, Any]]) -> None:
    if not found:
        print_localized(_("The mappings are equivalent"))
    for difference in found:
        was = difference["was"][:12] or localized(_("none"))
        now = difference["now"][:12] or localized(_("none"))
        out.print(Text.assemble((display_name(difference["kind"]), "bold"), f" {was} → {now}"))
        for line in difference["words"][lang()]["rules"]:
            out.print(f"  {line}")
        pairs = localized(
            _("{pairs} records, {changed} affected").format(
                pairs=difference["pairs"], changed=difference["changed"]
            )
        )
        out.print(f"  {pairs}")
        labels = difference["words"][lang()]["outcomes"]
        for change, number in difference["outcomes"].items():
            out.print(f"  {number:>8}  {labels[change]}")
        for example in difference["examples"]:
            outcomes = "; ".join(outcome(each) for each in example["outcomes"])
            record = f"{format_pair_id(example['pair'])} {example['key']}"
            out.print(f"  {localized(_('example'))} {record}: {outcomes}")


DRIFTED = {
    "new": _("a new field"),
    "null": _("can now be null"),
    "empty": _("is empty more often than before"),
    "narrowed": _("a value type is no longer used"),
    "retyped": _("different type"),
    "renamed": _("renamed"),
    "lost": _("missing"),
    "format": _("different format"),
    "code": _("new codes"),
}
RISKS = {
    "safe": (_("safe"), "green"),
    "risky": (_("risky"), "yellow"),
    "breaking": (_("held"), "red"),
}


def _format_location(item: dict[str, Any], path: str = "") -> str:
    """Format a field's location with the system's name for it."""
    return " · ".join((display_name(item["system"]), display_name(item["kind"]), path or item["field"]))


def show_drift(response: dict[str, Any]) -> None:
    if not response["findings"] and not response["codes"]:
        print_localized(_("The record format has not changed"))
    for item in response["findings"]:
        risk_text, color = RISKS[item["risk"]]
        to = f" → {item['moved_to']}" if item["moved_to"] else ""
        location = _format_location(item, f"{item['at']}{to}")
        risk = (localized(risk_text), color)
        out.print(Text.assemble(f"{item['id']}  ", risk, f"  {localized(DRIFTED[item['what']])}: {location}"))
    for item in response["codes"]:
        message = localized(_("unknown code, occurrences: {count}").format(count=item["count"]))
        out.print(f"{_format_location(item)}: {item['code']} ({message})")
    for kind, text in response["patches"].items():
        print_localized(_("Proposed for {display_name}:").format(display_name=display_name(kind)))
        out.print(text)
    for file in response.get("written", ()):
        out.print(file)


def show_crosswalk(response: dict[str, Any]) -> None:
    out.print(response["file"])
    for row in response["rows"]:
        values = " · ".join("|".join(map(str, row[side])) for side in ("gosuslugi", "emias"))
        out.print(f"  {row['code']}: {values}  {row['title']}")
    fields = ", ".join(response["fields"]) or localized(_("no field"))
    print_localized(_("Used by: {fields}").format(fields=fields))
    for unknown in response["unknown"]:
        message = localized(_("not in the table, occurrences: {count}").format(count=unknown["count"]))
        out.print(f"{_format_location(unknown)}: {unknown['code']} ({message})")
