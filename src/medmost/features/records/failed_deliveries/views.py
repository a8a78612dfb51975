"""The form that retries or drops failed deliveries."""

from __future__ import annotations

from litestar import post
from litestar.response import Redirect

from medmost.auth.roles import WORK
from medmost.features.daily_work.bulk.schemas import ProposeBulk
from medmost.features.records.failed_deliveries.schemas import DropFailedDeliveries, RetryFailedDeliveries
from medmost.web.filters import return_address
from medmost.web.guards import WebRequest
from medmost.web.params import Ports


@post("/dead", include_in_schema=False, opt=WORK, status_code=303)
async def failed_delivery_action(request: WebRequest, ports: Ports) -> Redirect:
    """Retry or drop the selected failed deliveries."""
    form = await request.form()
    ids = [str(id_) for id_ in form.getall("id", [])]
    drop = form.get("act") == "drop"
    # Dropping several records is permanent, so it needs approval by a second user.
    if drop and len(ids) > 1:
        bulk = await ports.run(ProposeBulk(act="dead.drop", ids=list(ids)))
        return Redirect(f"/bulk/{bulk.id}", status_code=303)
    if ids:
        await ports.run((DropFailedDeliveries if drop else RetryFailedDeliveries)(ids))
    confirmation = ("dropped" if drop else "retried") if ids else "bulk_none"
    return Redirect(return_address(request, "/tasks?cause=dead", said=confirmation), status_code=303)
