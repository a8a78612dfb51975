"""The texts about disconnected clinics that the overview, the shift report and the Clinics page share."""

from medmost.i18n.formatting import describe_count, format_number
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang
from medmost.operations.results import DisconnectedClinics, WaitingRecords


def describe_waiting(waiting: WaitingRecords, lang: Lang) -> str:
    return describe_count(waiting.count, waiting.margin, lang)


def describe_disconnected(summary: DisconnectedClinics | None, lang: Lang) -> str:
    """Return the totals as a sentence, or an empty string if every clinic is connected."""
    if summary is None:
        return ""
    label = (
        Label("Clinics not connected: {clinics}. Records waiting: {records}.")
        if summary.clinics
        else Label("New clinics and records without a clinic are not connected. Records waiting: {records}.")
    )
    return label.text(lang).format(
        clinics=format_number(summary.clinics, lang), records=describe_waiting(summary.waiting, lang)
    )
