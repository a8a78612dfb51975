"""Terminal output for `medmost mapping try`: a table of fields followed by all validation errors."""

from typing import Any

import orjson
from rich.table import Table
from rich.text import Text

from medmost.domain.record import SYSTEM_NAMES, Side
from medmost.features.rollout.mappings.coverage import coverage_of
from medmost.mapping.compiler import KindMapping
from medmost.mapping.preview import RecordTrial, TrialStep, reason
from medmost.terminal.output import lang, localized, out
from medmost.translation import Message
from medmost.translation import gettext as _

MAX_VALUE_LENGTH = 300  # characters of a value in the table; the record below it is not truncated


def show_trial(mapping: KindMapping, trial: RecordTrial) -> None:
    source, target = (localized(SYSTEM_NAMES[side]) for side in (trial.side, trial.side.other))
    table = Table(
        box=None, title=f"{mapping.rule.title.in_lang(lang())}: {source} → {target}", title_justify="left"
    )
    for column in (
        localized(_("field")),
        source,
        localized(_("canonical")),
        target,
        localized(_("back")),
        "",
    ):
        table.add_column(column, overflow="fold")
    for step in trial.steps:
        if step.wire is not None or step.problems or step.canonical is not None:
            table.add_row(*_cells(step))
    out.print(table)
    problems = [(step, problem) for step in trial.steps for problem in step.problems]
    for step, problem in problems:
        line = localized(_(t"line {step.line}, ")) if step.line else ""
        out.print(
            Text(
                f"✗ {line}{problem.field} ({step.at or '*'}): {reason(problem, lang(), step.format_ru)}",
                style="red",
            )
        )
    if trial.carried:
        out.print(localized(_("Left unchanged: ")) + ", ".join(trial.carried))
    if problems:
        out.print(_(t"Invalid fields: {len(problems)}"))
    out.print(f"{target}:")
    out.out(orjson.dumps(trial.other, option=orjson.OPT_INDENT_2).decode(), highlight=False)  # never wrapped


def show_likely_paths(mapping: KindMapping, side: Side, doc: Any) -> None:
    """Warn about each absent field for which the record has a similar, unmapped member."""
    message = _("Warning: the record has no {at} for the field {field}; did you mean {path}?")
    for field in coverage_of(mapping, side, [doc] if isinstance(doc, dict) else []).fields:
        if field.suggestion:
            out.print(message.format(at=field.at, field=field.field, path=field.suggestion), style="yellow")


def _cells(step: TrialStep) -> list[str | Text]:
    mark, style = ("✓", "green") if step.came_back and not step.problems else ("✗", "red")
    note = localized(Message(step.note_ru, step.note_en))
    cells = [
        localized(Message(step.title_ru, step.title_en)),
        _value(step.wire),
        _value(step.canonical),
        _value(step.other_wire),
    ]
    return [
        *(Text(cell) for cell in cells),
        Text(mark if step.other_at else "", style=style),
        Text(note, style="dim"),
    ]


def _value(value: Any) -> str:
    if value is None:
        return ""
    text = value if isinstance(value, str) else orjson.dumps(value).decode()
    if len(text) <= MAX_VALUE_LENGTH:
        return text
    return text[:MAX_VALUE_LENGTH] + localized(_(t"… ({len(text)} characters in total)"))
