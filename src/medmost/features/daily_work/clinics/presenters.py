"""The texts and filters that the Clinics page and the command display."""

import time
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Final

from medmost.features.daily_work.clinics.schemas import QUIET_AFTER_SECONDS, ClinicActivity
from medmost.i18n.formatting import short_duration, short_time
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang

_STATE_LABELS: Final = {
    "sending": Label("sending", context="clinic"),
    "quiet": Label("quiet for {duration}"),
    "inactive": Label("no recent changes"),
}
APPROVAL_EFFECT: Final = Label(
    "Approving publishes these records and all later ones, unless they are restricted, invalid or recalled."
)
CONNECTION_FILTERS: Final[dict[str, Callable[[ClinicActivity], bool]]] = {
    "": lambda _: True,
    "connected": lambda clinic: not clinic.disconnected_kinds,
    "disconnected": lambda clinic: bool(clinic.disconnected_kinds),
    "proposed": lambda clinic: bool(clinic.proposed_kinds),
}


def describe_state(clinic: ClinicActivity, lang: Lang) -> str:
    if clinic.last_change_at is None:  # the counters start with the upgrade
        is_quiet = clinic.state == "quiet"
        return (Label("quiet, nothing counted yet") if is_quiet else Label("nothing counted yet")).text(lang)
    seconds = time.time() - clinic.last_change_at
    return _STATE_LABELS[clinic.state].text(lang).format(duration=short_duration(seconds, lang))


def describe_last_result(clinic: ClinicActivity, lang: Lang) -> str:
    if clinic.last_result_at is None:
        return "–"
    return f"{short_duration(time.time() - clinic.last_result_at, lang)} {Label('ago').text(lang)}"


def sends_no_results(clinic: ClinicActivity) -> bool:
    """Return whether a clinic has stopped sending results, although its other records arrive."""
    if clinic.state != "sending" or clinic.last_result_at is None:
        return False
    return time.time() - clinic.last_result_at >= QUIET_AFTER_SECONDS


def describe_disconnection(clinic: ClinicActivity, lang: Lang) -> str:
    """Return the time and the author of a clinic's disconnection, if they are known."""
    if clinic.disconnected_at is None:
        return ""
    since = short_time(datetime.fromtimestamp(clinic.disconnected_at, UTC), lang)
    return f"{Label('since').text(lang)} {since}, {clinic.disconnected_by}"
