"""The search and the patient page."""

from litestar import Response, get, post
from litestar.response import Redirect

from medmost.auth.roles import RECORDS, WORK, Right
from medmost.domain.errors import MedmostError
from medmost.features.citizens.links.choices import LINK_STATE_LABELS, last_day_of
from medmost.features.common.views import record_names
from medmost.features.daily_work.patients.choices import VISIBLE_LABELS
from medmost.features.daily_work.patients.schemas import FindPatients, ReadPatient, ShowPatient
from medmost.features.records.pairs.choices import ATTRIBUTE_LABELS
from medmost.features.records.pairs.schemas import FindPairs
from medmost.i18n.formatting import format_value
from medmost.web.filters import list_query
from medmost.web.guards import WebRequest
from medmost.web.params import PAGE_SIZE, Id, Ports, current_user
from medmost.web.rendering import render_screen


@get("/search", include_in_schema=False, opt=RECORDS)
async def search_page(request: WebRequest) -> Response[str]:
    return render_screen(request, "search.html", rows=None, entered="")


@post("/search", include_in_schema=False, opt=RECORDS, status_code=200)
async def search(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    """Open the only matching patient, or list the matching records. The query never appears in a URL."""
    form = await request.form()
    text = str(form.get("text", ""))
    try:
        if form.get("read") and current_user(request).may(Right.WORK):
            await ports.run(ReadPatient())
        found = await ports.run(FindPatients(text))
        if len(found) == 1:
            return Redirect(f"/patients/{found[0]}", status_code=303)
        rows = await ports.run(FindPairs(text))
    except MedmostError as error:
        return render_screen(request, "search.html", rows=None, error=error, entered=text)
    rows.sort(key=lambda row: row.pair not in found)
    names = await record_names(request, ports, [row.pair for row in rows])
    return render_screen(request, "search.html", rows=rows, patients=found, entered=text, record_names=names)


@get("/patients/{pair:int}", include_in_schema=False, opt=RECORDS)
async def patient_page(request: WebRequest, ports: Ports, pair: Id) -> Response[str]:
    show_values = current_user(request).may(Right.VALUES)
    return render_screen(
        request,
        "patient.html",
        patient=await ports.run(ShowPatient(pair, list_query(request).get("after"), show_values)),
        just_read=request.query_params.get("read", "").split("."),
        format_value=format_value,
        visible_labels=VISIBLE_LABELS,
        link_state_labels=LINK_STATE_LABELS,
        last_day_of=last_day_of,
        attribute_labels=ATTRIBUTE_LABELS,
    )


@post("/patients/{pair:int}/read", include_in_schema=False, opt=WORK, status_code=303)
async def read_now(ports: Ports, pair: Id) -> Redirect:
    ids = await ports.run(ReadPatient(pair))
    query = "said=read_new&read=" + ".".join(map(str, ids[:PAGE_SIZE])) if ids else "said=read_nothing"
    return Redirect(f"/patients/{pair}?{query}", status_code=303)
