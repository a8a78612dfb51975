"""A pair's errors for display. A system's own text may quote the record, so it is treated as a value.

Console users who may view values always get the text, and commands get it with `--values`. Otherwise, an
error has only the system, the code and medmost's own advice.
"""

import re
from typing import Final

from medmost.app import TEMPLATES_DIR, App
from medmost.domain.pair import Pair, Rejection, bare_code
from medmost.domain.reasons import rejection_of
from medmost.domain.record import Side
from medmost.domain.states import View
from medmost.domain.values.moscow_time import moscow_time
from medmost.features.federal.documents.remd.error_table import advice_in
from medmost.logging import mask
from medmost.operations.rights import Right
from medmost.operations.viewer import disclose, viewer_may
from medmost.translation import Message
from medmost.translation import gettext as _

_OWN_CODES: Final = frozenset(
    {
        "dropped",
        "MM-CHANNEL-NONE",
        "MM-DOC-CANCEL",
        "MM-DOC-DOCTOR",
        "MM-DOC-FIELD",
        "MM-DOC-FILE",
        "MM-DOC-NONE",
        "MM-DOC-RULES",
    }
)
"""The rejections that medmost words itself. They contain values only in quotation marks."""
_QUOTATIONS: Final = re.compile("«.*»", re.DOTALL)
_HTTP_STATUS: Final = re.compile(r"HTTP \d{3}\b")


def rejection_text(app: App, pair: Pair, values: bool) -> str | None:
    """Return the rejection for which a pair is held."""
    rejection = rejection_of(pair)
    return str(rejection) if rejection and _reveal(pair, values) else impersonal_rejection(app, pair)


def impersonal_rejection(app: App, pair: Pair) -> str | None:
    """Return the rejection for which a pair is held, without the system's own text."""
    rejection = rejection_of(pair)
    if rejection is None:
        return None
    advice = ""
    if rejection.code in _OWN_CODES:
        advice = _QUOTATIONS.sub("«…»", rejection.detail)
    elif app.context.declared_kind(pair.kind).channel == "remd":
        advice = advice_in(rejection.detail, app.config.folder / TEMPLATES_DIR)
    return str(Rejection(rejection.system, _code(rejection.code), advice))


def declined_text(pair: Pair, values: bool) -> str | None:
    """Return the last rejection of a citizen's request."""
    declined = pair.booking.declined
    if declined is None:
        return None
    if _reveal(pair, values):
        return str(Rejection(Side.EMIAS, declined.code, declined.detail))
    return str(Rejection(Side.EMIAS, _code(declined.code)))


def failure_text(pair: Pair, side: str, values: bool) -> str | None:
    """Return the last response to a delivery that is being retried."""
    text = pair.delivery.failures.get(side)
    return text if text is None or _reveal(pair, values) else _code(text)


def _reveal(pair: Pair, values: bool) -> bool:
    """Return whether the system's text is displayed, and record the view if it is."""
    is_displayed = values or viewer_may(Right.VALUES)
    if is_displayed:
        disclose(View.LIST, pair.id)
    return is_displayed


def _code(text: str) -> str:
    status = _HTTP_STATUS.match(text)
    return status[0] if status else mask(bare_code(text))


def move_text(pair: Pair) -> Message:
    """Return the two times of a moved booking, or one if only its address is new."""
    move = pair.booking.move
    assert move is not None
    booked_for, start = (
        Message(moscow_time(at), moscow_time(at, "en")) for at in (move.booked_for, move.start)
    )
    return _(t"Booked for {booked_for}, now at {start}") if booked_for != start else _(t"Now at {start}")
