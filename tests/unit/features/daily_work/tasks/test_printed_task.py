"""`medmost tasks ID` leads to the response that its advice refers to."""

from types import SimpleNamespace

import pytest

from medmost.features.daily_work.tasks import cli
from medmost.features.daily_work.tasks.schemas import TaskDetails, TaskItem


@pytest.mark.parametrize(
    ("cause", "values", "is_named"),
    [("refused", False, True), ("refused", True, False), ("conflict", False, False)],
)
def test_hidden_response_names_its_option(capsys, monkeypatch, cause, values, is_named):
    monkeypatch.setattr(cli, "advice_for", lambda *_: ())
    task = SimpleNamespace(title={"ru": "Задача", "en": "Task"})
    cli.print_task(TaskDetails(task, [], None, [], [], [TaskItem(1, cause, None)]), values=values)
    assert ("--values" in capsys.readouterr().out) == is_named
