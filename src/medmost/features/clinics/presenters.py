"""Text that the Clinics page and the command share."""

from __future__ import annotations

import time
from typing import Final

from medmost.features.clinics.schemas import ClinicActivity
from medmost.features.clinics.service import QUIET_AFTER_SECONDS
from medmost.i18n.formatting import short_duration
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang

_STATE_LABELS: Final = {
    "sending": Label("sending", context="clinic"),
    "quiet": Label("quiet for {duration}"),
    "inactive": Label("no recent changes"),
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
