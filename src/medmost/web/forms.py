"""The submitted form and its origin, so that a refused action can keep what the user typed."""

from urllib.parse import urlsplit

from medmost.web.guards import CSRF_FIELD, SAFE_METHODS, WebRequest, optional_user, safe_redirect_target


async def remember_form(request: WebRequest) -> None:
    """Store the text fields of a signed-in user's form in the request's state, except for secrets."""
    is_form = request.method not in SAFE_METHODS and "form" in request.headers.get("content-type", "")
    if is_form and optional_user(request) and not request.route_handler.include_in_schema:
        request.state.submitted = [
            (name, value)
            for name, value in (await request.form()).multi_items()
            if isinstance(value, str) and name != CSRF_FIELD and "password" not in name
        ]


def submitted_fields(request: WebRequest) -> list[tuple[str, str]]:
    fields: list[tuple[str, str]] = request.state.get("submitted", [])
    return fields


def typed_value(request: WebRequest, name: str, action: str = "") -> str:
    """Return a field of the submitted form. With `action`, only if the form was submitted to that path."""
    return dict(submitted_fields(request)).get(name, "") if action in ("", request.url.path) else ""


def abandoned_for(request: WebRequest) -> str:
    """Return the form's page if the user has selected "Back" instead of confirming, or an empty string."""
    target = typed_value(request, "back_to")
    return target and safe_redirect_target(target)


def originating_page(request: WebRequest) -> str:
    """Return the page to send the user back to: the request path for a GET, otherwise the referrer."""
    if request.method == "GET":
        return request.url.path
    referrer = urlsplit(request.headers.get("referer", ""))
    return referrer.path + (f"?{referrer.query}" if referrer.query else "") or "/"
