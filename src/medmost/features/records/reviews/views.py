"""The page on which suspect records are read, and released or withheld."""

from typing import get_args

import tomlkit
from litestar import Response, get, post
from litestar.response import Redirect

from medmost.auth.roles import VALUES
from medmost.domain.errors import Fatal, MedmostError
from medmost.features.records.reviews.choices import DOUBT_LABELS, advice
from medmost.features.records.reviews.schemas import DecideReview, ListReviews, ReviewedRecord, ReviewList
from medmost.operations.base import decode
from medmost.web.confirmations import said
from medmost.web.filters import integer_filter
from medmost.web.guards import WebRequest
from medmost.web.params import Ports
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen


@get("/reviews", include_in_schema=False, opt=VALUES)
async def reviews_page(request: WebRequest, ports: Ports) -> Response[str]:
    return await _reviews_page(request, ports)


def _listing(request: WebRequest) -> ListReviews:
    state, task = (request.query_params.get(name, "") for name in ("state", "task"))
    return ListReviews(
        next((name for name in get_args(ReviewList) if name == state), "open"),
        task[:20] if task.isascii() and task.isalnum() else "",
        integer_filter(request.query_params, "after"),
    )


async def _reviews_page(
    request: WebRequest, ports: ConsolePorts, error: MedmostError | None = None
) -> Response[str]:
    listing = _listing(request)
    page = await ports.run(listing)
    by_sentence: dict[str, list[ReviewedRecord]] = {}
    for record in page.records:
        if record.sentence:
            by_sentence.setdefault(record.sentence[0], []).append(record)
    groups = [group for group in by_sentence.values() if len(group) > 1]
    decisions = [
        *(DecideReview([record.version], act) for record in page.records for act in ("release", "withhold")),
        *(DecideReview([record.version for record in group], "release") for group in groups),
    ]
    effects = zip(decisions, await ports.effects(decisions), strict=True)
    return render_screen(
        request,
        "reviews.html",
        error=error,
        listing=listing,
        page=page,
        groups=groups,
        effects={(decision.act, " ".join(decision.versions)): effect for decision, effect in effects},
        doubt_labels=DOUBT_LABELS,
        doubt_advice=advice,
        setting_line=lambda text: tomlkit.dumps({"standard_sentences": [*page.standard_sentences, text]}),
    )


@post("/reviews", include_in_schema=False, opt=VALUES, status_code=200)
async def decide(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    form = await request.form()
    try:
        decision = decode(
            DecideReview, {"versions": str(form.get("versions", "")).split(), "act": form.get("act")}
        )
        await ports.run(decision)
    except Fatal as error:
        return await _reviews_page(request, ports, error)
    listing = _listing(request)
    address = f"/reviews?state={listing.state}&task={listing.task}&said={said(decision, 'reviewed')}"
    return Redirect(address, status_code=303)
