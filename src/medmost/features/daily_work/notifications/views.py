"""The notifications page: open incidents, contacts, duty hours and silences."""

import secrets
from collections.abc import Mapping
from types import MappingProxyType
from typing import Any, Final

from litestar import Response, get, post
from litestar.response import Redirect

from medmost.auth.roles import NOTICES, STATE, Right
from medmost.config.settings import EVENTS, ONLY_IF_NAMED
from medmost.domain.errors import MedmostError
from medmost.domain.values.contacts import CONTACT_METHODS
from medmost.features.common.views import kinds_of
from medmost.features.daily_work.notifications.schemas import (
    AcknowledgeTroubles,
    BeginSilence,
    EndSilence,
    ListTroubles,
    RemoveContact,
    SaveContact,
    SendTestNotices,
    ShowRules,
)
from medmost.features.daily_work.schedule.views import format_window, parse_window_input
from medmost.i18n.labels import Choices, Label
from medmost.operations.base import WriteOperation
from medmost.web.confirmations import said
from medmost.web.guards import WebRequest, page_language
from medmost.web.params import Ports
from medmost.web.ports import ConsolePorts
from medmost.web.rendering import render_screen

TEXT_FIELDS: Final = ("name", "after", "least", *CONTACT_METHODS)
MULTILINE_FIELDS: Final = ("urls", "duty")
"""Contact form fields that contain one entry per line."""
DEFAULT_EVENTS: Final = [event for event in EVENTS if event not in ONLY_IF_NAMED]
TEST_TIMEOUT_SECONDS: Final = 8.0

CHANNEL_LABELS: Final = Choices(
    {
        "mail": Label("Mail"),
        "mailto": Label("Mail"),
        "mailtos": Label("Mail"),
        "phone": Label("Phone"),
        "telegram": Label("Telegram"),
        "tgram": Label("Telegram"),
    }
)

ADDRESS_EXAMPLE_LABELS: Final = Choices(
    {
        "mail": Label("Such as `anna@example.ru`"),
        "phone": Label("For text messages, such as `+7 916 123-45-67`"),
        "telegram": Label(
            "A chat ID, such as `123456789` (get it from the bot `@userinfobot`), or a channel: "
            "`@duty_channel`"
        ),
    }
)


async def _render_page(
    request: WebRequest,
    ports: ConsolePorts,
    *,
    test_results: Any = None,
    error: MedmostError | None = None,
    entered: Mapping[str, Any] = MappingProxyType({}),
) -> Response[str]:
    """Render the page.

    If a form was rejected, `entered` contains its values, and its operation name under the key `form`.
    """
    incidents = await ports.run(ListTroubles())
    rules = await ports.run(ShowRules())
    names = [contact.name for contact in rules.people if contact.own]
    effects = await ports.effects([*map(RemoveContact, names), *(SaveContact(name=name) for name in names)])
    return render_screen(
        request,
        "notifications.html",
        incidents=incidents,
        rules=rules,
        removals=dict(zip(names, effects, strict=False)),
        edits=dict(zip(names, effects[len(names) :], strict=True)),
        silence_token=secrets.token_hex(8),
        default_events=DEFAULT_EVENTS,
        kinds=await kinds_of(ports),
        test_results=test_results,
        error=error,
        entered=entered,
        format_window=format_window,
        invalid_field=getattr(error, "field", None),
        address_example_labels=ADDRESS_EXAMPLE_LABELS,
        channel_labels=CHANNEL_LABELS,
    )


@get("/notices", include_in_schema=False, opt=STATE)
async def notices(request: WebRequest, ports: Ports) -> Response[str]:
    return await _render_page(request, ports)


@post("/notices/acknowledge", include_in_schema=False, opt={"right": Right.WORK}, status_code=303)
async def acknowledge(request: WebRequest, ports: Ports) -> Redirect:
    """Acknowledge the incidents that the page listed, to stop their escalation."""
    operation = AcknowledgeTroubles([str(id_) for id_ in (await request.form()).getall("incident", [])])
    await ports.run(operation)
    return Redirect(f"/notices?said={said(operation, 'acknowledged')}", status_code=303)


@post("/notices/test", include_in_schema=False, opt=NOTICES, status_code=200)
async def test(request: WebRequest, ports: Ports) -> Response[str]:
    """Send a test notification to every address and display the results."""
    results = await ports.run(SendTestNotices(TEST_TIMEOUT_SECONDS))
    return await _render_page(request, ports, test_results=results)


@post("/notices/contacts", include_in_schema=False, opt=NOTICES | {"sensitive": True}, status_code=200)
async def contact(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    """Create, update or delete a contact."""
    form = await request.form()
    lines = {
        name: [line.strip() for line in str(form.get(name, "")).split("\n") if line.strip()]
        for name in MULTILINE_FIELDS
    }
    entered: dict[str, Any] = {name: str(form.get(name, "")).strip() for name in TEXT_FIELDS}
    entered |= {
        name: [str(value) for value in form.getall(name, [])] for name in ("events", "kinds", "systems")
    }
    entered |= {
        "urls": lines["urls"],
        "duty": [parse_window_input(line, page_language(request)) for line in lines["duty"]],
    }
    if form.get("act") == "remove":
        return await _submit(request, ports, RemoveContact(entered["name"]), entered)
    is_edit = form.get("act") == "edit"
    remove_urls = "remove_urls" in form
    keep_urls = is_edit and not (entered["urls"] or remove_urls)
    # The default events are not stored, so that they follow a new release.
    fields = {name: value for name, value in entered.items() if (name, value) != ("events", DEFAULT_EVENTS)}
    operation = SaveContact(**fields, is_new=not is_edit, keep_urls=keep_urls)
    return await _submit(
        request, ports, operation, entered | {"is_edit": is_edit, "remove_urls": remove_urls}
    )


@post("/notices/silence", include_in_schema=False, opt=NOTICES, status_code=200)
async def silence(request: WebRequest, ports: Ports) -> Response[str] | Redirect:
    """Create or end a silence."""
    form = await request.form()
    entered: dict[str, Any] = {
        name: str(form.get(name, "")) for name in ("group", "system", "kind", "reason")
    }
    if form.get("act") == "end":
        return await _submit(request, ports, EndSilence(id=str(form.get("id", ""))), entered)
    minutes = str(form.get("minutes", ""))
    operation = BeginSilence(minutes=_parse_number(minutes), token=str(form.get("token", ""))[:64], **entered)
    return await _submit(request, ports, operation, entered | {"minutes": minutes})


async def _submit(
    request: WebRequest, ports: ConsolePorts, operation: WriteOperation[Any], entered: dict[str, Any]
) -> Response[str] | Redirect:
    """Run the operation and redirect, or render the page again with the error if it fails."""
    try:
        await ports.run(operation)
    except MedmostError as error:
        return await _render_page(
            request, ports, error=error, entered=entered | {"form": operation.operation}
        )
    return Redirect(f"/notices?said={said(operation, 'noticed')}", status_code=303)


def _parse_number(text: Any) -> int:
    """Parse a form value as a number. Return -1 if it is invalid, so that the operation rejects it."""
    digits = str(text or "")
    return int(digits) if digits.isascii() and digits.isdigit() and len(digits) < 9 else -1
