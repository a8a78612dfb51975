"""The form that retries or drops failed deliveries."""

from litestar import post
from litestar.response import Redirect

from medmost.auth.roles import WORK
from medmost.features.daily_work.bulk.schemas import ProposeBulk
from medmost.features.records.failed_deliveries.schemas import DropFailedDeliveries, RetryFailedDeliveries
from medmost.web.confirmations import said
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
        proposal = ProposeBulk(act="dead.drop", ids=list(ids))
        bulk = await ports.run(proposal)
        return Redirect(f"/bulk/{bulk.id}?said={said(proposal, 'bulk_proposed')}", status_code=303)
    confirmation = "bulk_none"
    if ids:
        operation = (DropFailedDeliveries if drop else RetryFailedDeliveries)(ids)
        await ports.run(operation)
        confirmation = said(operation, "dropped" if drop else "retried")
    return Redirect(return_address(request, "/tasks?cause=dead", said=confirmation), status_code=303)
