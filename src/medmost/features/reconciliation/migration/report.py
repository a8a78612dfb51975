"""Export of a migration plan as a printable page, a workbook or JSON. Keys and values are masked."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

from medmost.domain.kinds import Kind
from medmost.features.reconciliation.audit.report import check_target, render_report, write_report_file
from medmost.features.reconciliation.audit.report_text import Lang
from medmost.features.reconciliation.migration.dry_run import Plan
from medmost.features.reconciliation.migration.schemas import OutcomeGroup
from medmost.files.reports import ReportTable
from medmost.i18n.system_titles import TitledTexts
from medmost.translation import Message, pgettext
from medmost.translation import gettext as _

_LABELS: Final[dict[str, Message]] = {
    "title": _("Migration plan"),
    "nothing": _("Dry run: nothing was written to either system"),
    "read": _("Records read"),
    "writes": _("Planned writes"),
    "kind": _("Data type"),
    "counts": _("Planned actions"),
    "fields": _("Affected fields"),
    "examples": _("Examples"),
    "warnings": _("Absent fields"),
    "what": _("Category"),
    "side": _("System"),
    "count": _("Objects"),
    "decided": _("Of these, resolved by the field's owner"),
    "field": _("Field"),
    "key": _("Key (masked)"),
    "ref_gosuslugi": _("Gosuslugi record"),
    "ref_emias": _("EMIAS record"),
    "differences": _("Gosuslugi → EMIAS (values masked)"),
    "errors": _("Not read completely"),
    "gosuslugi": _("Gosuslugi"),
    "emias": _("EMIAS"),
    "link": _("Pair: the records match"),
    "level": _("Already paired and in sync"),
    "create": _("Create"),
    "update": _("Update"),
    "delete": _("Delete"),
    "differ": _("Different: an operator decides"),
    "refuse": _("Not paired: possible duplicate or rejection"),
    "invalid": pgettext("runs", "Do not match the mapping"),
    "foreign": _("Not in the source system"),
    "no_consent": _("No consent"),
    "withheld": _("Withheld from the patient, or the clinic is not connected"),
    "alone": _("Valid in one system only"),
    "unsent": _("Not sent by the channel"),
    "on_request": _("Provided on request"),
    "unread": _("Not read yet"),
}
LABELS: Final = TitledTexts(_LABELS)


def write_plan(plan: Plan, path: Path, kinds: Mapping[str, Kind], lang: Lang = "ru") -> None:
    """Write the plan in the format that the suffix of `path` selects.

    Raises:
        Fatal: MM-AUDIT-REPORT if the suffix is unsupported or the file cannot be written.
    """
    write_report_file(path, plan_file(plan, check_target(path).suffix.lower(), kinds, lang))


def plan_file(plan: Plan, suffix: str, kinds: Mapping[str, Kind], lang: Lang = "ru") -> bytes:
    """Return the contents of a plan file. `suffix` must be one of `audit.report.SUFFIXES`."""
    return render_report(
        plan,
        suffix,
        "plan.html",
        _sheets(plan, kinds, lang),
        lang,
        package="medmost.features.reconciliation.migration",
        labels=LABELS,
        plan=plan,
        writes=plan.writes(),
    )


def _sheets(plan: Plan, kinds: Mapping[str, Kind], lang: Lang) -> dict[str, ReportTable]:
    def label(name: str) -> str:
        return LABELS[name].text(lang)

    def headers(*names: str) -> list[str]:
        return [label(name) for name in names]

    def group_cells(group: OutcomeGroup) -> list[Any]:
        return [
            kinds[group.kind].title.text(lang),
            label(group.what),
            label(group.side) if group.side else "",
        ]

    groups = [group for group in plan.groups if group.count]
    warnings = [[warning[lang]] for warning in plan.warnings]
    return {
        "counts": ReportTable(
            headers("kind", "what", "side", "count", "decided"),
            [[*group_cells(group), group.count, group.decided] for group in groups],
        ),
        "fields": ReportTable(
            headers("kind", "what", "side", "field", "count"),
            [
                [*group_cells(group), kinds[group.kind].title_of(name, lang), count]
                for group in groups
                for name, count in sorted(group.fields.items())
            ],
        ),
        "examples": ReportTable(
            headers("kind", "what", "side", "key", "ref_gosuslugi", "ref_emias", "differences"),
            [
                [
                    *group_cells(group),
                    example.key,
                    example.gosuslugi or "",
                    example.emias or "",
                    "; ".join(
                        f"{kinds[group.kind].title_of(name, lang)}: {g_value} → {e_value}"
                        for name, g_value, e_value in example.fields
                    ),
                ]
                for group in groups
                for example in group.examples
            ],
        ),
    } | ({"warnings": ReportTable(headers("warnings"), warnings)} if warnings else {})
