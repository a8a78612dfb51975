"""The overview's badge agrees with the number of open tasks beside it."""

from datetime import UTC, datetime

from medmost.features.daily_work.status.presenters import build_overview
from medmost.features.daily_work.status.schemas import StaleListStatus, Status
from medmost.features.daily_work.tasks.schemas import TaskCounts
from support.responses import response


def test_only_a_role_with_open_tasks_is_asked_to_act() -> None:
    tasks = TaskCounts(open=1, open_by_role={"operator": 1, "admin": 0})
    status = response(Status, healthy=True, tasks=tasks)

    def badge(role: str) -> str:
        return build_overview(status, [], [], datetime.now(UTC), "en", role=role).health_label

    assert "action needed" in badge("operator")
    assert "action needed" not in badge("admin")
    status.stale_lists = [response(StaleListStatus, system="emias", kind="result", code="MM-UNVERIFIED")]
    assert badge("admin") == "Running with warnings"
