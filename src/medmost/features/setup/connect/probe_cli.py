"""Terminal output for `medmost system try`: the steps with their requests, and the field coverage."""

from rich.text import Text

from medmost.features.rollout.mappings.schemas import Coverage
from medmost.features.setup.connect.schemas import Step, SystemProbeResult, TracedRequest
from medmost.terminal.formatting import display_name, table
from medmost.terminal.output import localized, out
from medmost.translation import Message
from medmost.translation import gettext as _


def print_probe(result: SystemProbeResult) -> None:
    for kind in dict.fromkeys(step.kind for step in result.steps):
        out.print(f"{display_name(kind)} ({kind})", style="bold")
        _print_steps([step for step in result.steps if step.kind == kind])
        if kind in result.coverage:
            _print_coverage(result.coverage[kind])
        out.print()
    if unfinished := [step for step in result.steps if step.broken or step.lines]:
        out.print(_("To correct. Each line replaces the one with the same name:"), style="bold")
    for step in unfinished:
        why = localized(Message(step.why_ru, step.why))
        out.print(f"{'✗' if step.broken else '–'} {step.kind}: {localized(Message.of(step))}: {why}")
        for line in step.lines:
            out.print(line, soft_wrap=True)


def _print_steps(steps: list[Step]) -> None:
    printed: set[tuple[object, ...]] = set()
    for step in steps:
        mark = ("✓", "green") if step.kept else ("✗", "red") if step.promised else ("–", "yellow")
        reason = localized(Message(step.why_ru, step.why))
        why = f": {reason}" if reason else ""
        why += (
            ""
            if step.promised or step.kept or step.explained
            else localized(_(" (not declared in the system file)"))
        )
        out.print(Text.assemble(mark, f" {localized(Message.of(step))}{why}"))
        for request in step.requests:
            out.print(f"    {request.request} [{request.key}] → {request.status or '–'}")
            identity = (request.key, request.status, "×" in request.received)
            if identity not in printed or not step.kept:
                printed.add(identity)
                _print_bodies(request)


def _print_bodies(request: TracedRequest) -> None:
    expected = ", ".join(f"{key} = {path}" for key, path in request.expected.items())
    for message, text in (
        (_("sent: {text}"), request.sent),
        (_("expected: {text}"), expected),
        (_("received: {text}"), request.received),
    ):
        if text:
            out.print(f"      {localized(message.format(text=text))}", style="dim")


def _print_coverage(coverage: Coverage) -> None:
    out.print(_(t"Field coverage, records in the sample: {coverage.records}"))
    if not coverage.records:
        return
    rows = table(*map(localized, (_("field"), _("path"), _("present"), _("valid"), _("likely match"))))
    for field in coverage.fields:
        counts = f"{field.present}/{field.total}", str(field.valid)
        style = "yellow" if field.absent or field.valid < field.present else ""
        rows.add_row(field.field, field.at, *counts, field.suggestion or "", style=style)
    out.print(rows)
    if members := ", ".join(f"{path} ({count})" for path, count in coverage.unmapped.items()):
        out.print(_(t"Unmapped members: {members}"))
