"""The `medmost tasks` command."""

from functools import partial
from typing import Annotated

import typer

from medmost.domain.values.pair_ids import format_pair_id
from medmost.features.daily_work.tasks.causes import CAUSE_LABELS, PARTY_LABELS, SEVERITY_LABELS, advice_for
from medmost.features.daily_work.tasks.schemas import ListTasks, ShowTask, Task, TaskDetails
from medmost.i18n.field_errors import invalid_reason
from medmost.terminal.execute import run_and_print
from medmost.terminal.formatting import at, table, translate
from medmost.terminal.options import Config, Json, Values
from medmost.terminal.output import lang, out
from medmost.translation import gettext as _


def tasks(
    task: Annotated[str | None, typer.Argument(help="ID of a task whose records to list")] = None,
    config: Config = None,
    json: Json = False,
    *,
    after: Annotated[int | None, typer.Option(min=0, help="continue after this record")] = None,
    values: Values = False,
) -> None:
    """List the tasks, most harmful to citizens first.

    Exit with 1 if the list has an open task.
    """
    if task is None:
        run_and_print(config, ListTasks(), json, print_tasks)
    else:
        run_and_print(
            config, ShowTask(task, after=after, values=values), json, partial(print_task, values=values)
        )


def print_tasks(listed: list[Task]) -> None:
    if not listed:
        out.print(translate("There are no open tasks."))
        return
    rows = table("ID", translate("Task"), translate("Who must act"), translate("Urgency"), translate("Count"))
    for task in sorted(listed, key=lambda task: task.waiting_until is not None):
        parties = ", ".join(PARTY_LABELS[lang()][party] for party in task.parties)
        urgency = _wait(task.waiting_until) or SEVERITY_LABELS[lang()][task.severity]
        rows.add_row(task.id, task.title[lang()], parties, urgency, str(task.count))
    out.print(rows)


def print_task(details: TaskDetails, *, values: bool) -> None:
    out.print(details.task.title[lang()], style="bold")
    for advice in advice_for(details.task, lang()):
        out.print(advice)
    rows = table("ID", translate("Record"), translate("Reason"))
    for record in details.records:
        items = [item for item in details.items if item.pair == record.pair]
        reasons = [
            f"{problem.title[lang()]}: {invalid_reason(problem.reason, problem.allowed, lang())}"
            for problem in record.problems
        ] or [CAUSE_LABELS[lang()][item.cause] for item in items]
        if values and record.refused:
            reasons.append(record.refused)
        reasons += filter(None, {_wait(item.waiting_until) for item in items})
        name = f"{record.kind_title[lang()]} {record.key}"
        rows.add_row(format_pair_id(record.pair), name, "; ".join(reasons))
    if details.records:
        out.print(rows)
    if not values and any(item.cause == "refused" for item in details.items):
        out.print(_("To see the responses, add --values"))
    if details.more:
        out.print(_(t"More records: --after {details.more}"))


def _wait(until: float | None) -> str:
    return f"{translate('Waiting for a reply until')} {at(until)[:10]}" if until else ""
