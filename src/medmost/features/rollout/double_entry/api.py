"""API endpoints for verdicts, pending bookings and double-entry statistics."""

from litestar import get, post
from litestar.params import JSONBody

from medmost.features.rollout.double_entry.schemas import (
    CountEntries,
    EntryCounts,
    Judged,
    JudgeEntries,
    ListPending,
    PendingPage,
    Verdict,
)
from medmost.features.rollout.double_entry.views import view_pending
from medmost.web.guards import WebRequest
from medmost.web.params import After, Id, Ports, ShortText, current_user
from medmost.web.responses import route_options


@post("/api/v1/entries/{id_:int}", status_code=200, **route_options(JudgeEntries, "launch"))
async def judge(request: WebRequest, ports: Ports, id_: Id, data: JSONBody[Verdict]) -> Judged:
    return await ports.run(JudgeEntries([id_], data.verdict, data.reason, current_user(request).organization))


@get("/api/v1/entries/pending", **route_options(ListPending, "launch"))
async def pending(
    request: WebRequest, ports: Ports, after: After = None, organization: ShortText = None
) -> PendingPage:
    clinic = current_user(request).organization or organization
    return await view_pending(request, ports, ListPending(organization=clinic, after=after))


@get("/api/v1/entries/numbers", **route_options(CountEntries, "launch"))
async def numbers(request: WebRequest, ports: Ports) -> list[EntryCounts]:
    query = request.query_params
    days = request.query_params.get("days", "")
    days_valid = days.isascii() and days.isdigit() and len(days) < 5
    return await ports.run(
        CountEntries(query.get("kind"), query.get("by", "kind").split(","), int(days) if days_valid else 0)
    )
