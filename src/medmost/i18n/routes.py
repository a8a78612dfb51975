"""The names of stalled routes and the advice for them, for notifications, commands and the console."""

from typing import Final

from medmost.domain.routes import NO_ADDRESS, UNCONFIRMED, RouteName
from medmost.i18n.names import Lang, system_name
from medmost.translation import Message
from medmost.translation import gettext as _

SERVICE_NAMES: Final = {"remd": _("REMD"), "fer": _("FER"), "smev3": _("SMEV 3"), "ferzl": _("FERZL")}
_QUEUED: Final = _("Run medmost check, and contact the service's support. Queued changes are retried.")
_UNCONFIRMED: Final = _(
    "The service accepts writes but confirms none. Check that its calls can reach medmost, "
    "and contact its support."
)
NO_ADDRESS_ADVICE: Final = _("Set gosuslugi.remd.url in systems.toml, and restart medmost.")
_ADVICE_BY_CODE: Final = {UNCONFIRMED: _UNCONFIRMED, NO_ADDRESS: NO_ADDRESS_ADVICE}
_TEXTS: Final[dict[str, tuple[Message, Message]]] = {
    RouteName.WRITES: (_("Writes to {system}"), _QUEUED),
    RouteName.REMD: (_("Documents for REMD"), _QUEUED),
    RouteName.FER: (_("Visit statuses for FER"), _QUEUED),
    RouteName.SMEV: (_("Request statuses for SMEV 3"), _QUEUED),
    RouteName.SIGNER: (
        _("The doctors' signing program"),
        _("Repair gosuslugi.remd.doctor_command. The page of a waiting record shows its error."),
    ),
    RouteName.BOOKINGS: (
        _("Bookings through FER"),
        _("Citizens cannot book or cancel. Ask the clinic system's support why it rejects these requests."),
    ),
    RouteName.FORWARDING: (
        _("FER requests for the existing booking service"),
        _("Citizens cannot book. Check the service at gosuslugi.fer.forward."),
    ),
    RouteName.HUB_ADDRESS: (
        _("FER requests from an address that is not allowed"),
        _("Ask FER's support whether its address has changed. If so, add it to gosuslugi.fer.allow."),
    ),
    RouteName.OVERLOAD: (
        _("New booking sessions through FER"),
        _("medmost is overloaded and rejects some citizens. Check the database's load, or add workers."),
    ),
    RouteName.FERZL: (
        _("Policy checks in FERZL"),
        _("Run medmost check, and contact the service's support. Synchronization continues."),
    ),
    RouteName.SIGN_IN: (
        _("Citizens' sign-ins and links"),
        _("Run medmost check, and search the log for “citizen request failed”."),
    ),
    RouteName.JOBS: (
        _("A background job"),
        _("Search the log for MM-STATE-TIMEOUT to find the job. The PostgreSQL log has its slow statement."),
    ),
    RouteName.AUDIT: (_("The scheduled audit"), _("Remove the cause, and then run medmost audit.")),
    RouteName.NOTIFICATIONS: (
        _("Delivery of notifications"),
        _("Run medmost notifications test, and correct or remove the address that fails."),
    ),
}


def route_title(route: str, system: str, lang: Lang) -> str:
    return _TEXTS[route][0].text(lang).format(system=system_name(system, lang))


def route_advice(route: str, code: str) -> Message:
    return _ADVICE_BY_CODE.get(code, _TEXTS[route][1])


def describe_stall(route: str, system: str, lang: Lang) -> str:
    return _("{route}: lasting failure").text(lang).format(route=route_title(route, system, lang))
