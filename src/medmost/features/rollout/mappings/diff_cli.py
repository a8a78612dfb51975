"""Terminal output for mapping differences, schema drift and crosswalks."""

from collections.abc import Sequence

from msgspec import UNSET
from rich.text import Text

from medmost.domain.record import BOTH
from medmost.domain.values.pair_ids import format_pair_id
from medmost.features.rollout.mappings.choices import DRIFT_LABELS, RISK_LABELS
from medmost.features.rollout.mappings.diff_text import OUTCOMES
from medmost.features.rollout.mappings.schemas import (
    Crosswalk,
    DriftFinding,
    DriftReport,
    KindDifference,
)
from medmost.mapping.crosswalk import CrosswalkTable
from medmost.operations.results import UnknownCode
from medmost.terminal.formatting import display_name
from medmost.terminal.output import lang, localized, out
from medmost.translation import gettext as _
from medmost.translation import verbatim


def outcome(change: str) -> str:
    """Return a readable description of an outcome such as ``carry emias phone``."""
    verb, __, rest = change.partition(" ")
    return f"{localized(OUTCOMES.get(verb, verbatim(verb)))}: {rest}"


def show_difference(found: list[KindDifference]) -> None:
    if not found:
        out.print(_("The mappings are equivalent"))
    for difference in found:
        was = difference.was[:12] or localized(_("none"))
        now = difference.now[:12] or localized(_("none"))
        out.print(Text.assemble((display_name(difference.kind), "bold"), f" {was} → {now}"))
        assert difference.words is not UNSET  # `diff_mappings` always sets it
        descriptions = difference.words[lang()]
        for line in descriptions.rules:
            out.print(f"  {line}")
        pairs = localized(_(t"{difference.pairs} records, {difference.changed} affected"))
        out.print(f"  {pairs}")
        labels = descriptions.outcomes
        for change, number in difference.outcomes.items():
            out.print(f"  {number:>8}  {labels[change]}")
        if difference.proposal_id:
            out.print(f"  {localized(_(t'Proposal ID: {difference.proposal_id}'))}")
        for example in difference.examples:
            outcomes = "; ".join(outcome(each) for each in example.outcomes)
            record = f"{format_pair_id(example.pair)} {example.key}"
            out.print(f"  {localized(_('example'))} {record}: {outcomes}")


RISK_COLORS = {"safe": "green", "risky": "yellow", "breaking": "red"}


def _format_location(item: DriftFinding | UnknownCode, path: str = "") -> str:
    """Format a field's location with the system's name for it."""
    return " · ".join((display_name(item.system), display_name(item.kind), path or item.field))


def show_drift(response: DriftReport, written: Sequence[str] = ()) -> None:
    if not response.findings and not response.codes:
        out.print(_("The record format has not changed"))
    for item in response.findings:
        to = f" → {item.moved_to}" if item.moved_to else ""
        location = _format_location(item, f"{item.at}{to}")
        risk = (RISK_LABELS[lang()][item.risk], RISK_COLORS[item.risk])
        out.print(Text.assemble(f"{item.id}  ", risk, f"  {DRIFT_LABELS[lang()][item.what]}: {location}"))
        if item.clinics:
            out.print(
                _("Held only in these clinics: {clinics}").format(clinics="; ".join(item.clinics.values()))
            )
    _print_unknown_codes(response.codes)
    for kind, text in response.patches.items():
        out.print(_(t"Proposed for {display_name(kind)}:"))
        out.print(text)
    for file in written:
        out.print(file)


def show_crosswalk(response: Crosswalk, crosswalk: CrosswalkTable) -> None:
    out.print(str(crosswalk.file))
    for (code, rule), title in zip(crosswalk.codes.items(), crosswalk.titles.values(), strict=True):
        values = " · ".join("|".join(map(str, rule.wire(side))) for side in BOTH)
        out.print(f"  {code}: {values}  {title}")
    fields = ", ".join(response.fields) or localized(_("no field"))
    out.print(_(t"Used by: {fields}"))
    _print_unknown_codes(response.unknown)


def _print_unknown_codes(codes: list[UnknownCode]) -> None:
    for unknown in codes:
        message = localized(_(t"unknown code, occurrences: {unknown.count}"))
        out.print(f"{_format_location(unknown)}: {unknown.code} ({message})")
