"""The rules that РЭМД and the portal take from the dictionary of editions (11.1520)."""

from datetime import datetime
from functools import cache

from asn1crypto import cms

from medmost_stand.official import sample_responses


def is_shown(edition: str) -> bool:
    """Return whether the portal shows documents of this edition to citizens."""
    return _editions().get(edition, {}).get("SHOW_PATIENT") == "Да"


def check_dates(edition: str, created: str, signature: bytes) -> tuple[str, str] | None:
    """Return the code and message with which РЭМД rejects a document's date, or None.

    The sample dictionary lists only a few editions, so any other edition is valid on every date.
    """
    try:
        moment = datetime.fromisoformat(created)
    except ValueError:
        moment = None
    if moment is None or moment.tzinfo is None:
        return "WRONG_CREATION_DATE", "В creationDateTime нужны время и часовой пояс"
    start = _editions().get(edition, {}).get("START_DATE", "")
    if not edition or moment.date().isoformat() < "-".join(reversed(start.split("."))):
        return "NO_DOCUMENT_KIND_ON_DATE", "На дату создания документа этот вид документа не действует"
    try:
        certificate = cms.ContentInfo.load(signature)["content"]["certificates"][0].chosen
        valid_from = certificate.not_valid_before
        valid_until = certificate.not_valid_after
    except ValueError, TypeError, KeyError, IndexError:
        return "NO_END_ENTITY_CERTIFICATE", "В подписи нет сертификата"
    if moment < valid_from.replace(second=0):
        return "DOC_DATE_MISMATCH_CERT_NOT_BEFORE", "Сертификат выдан позже даты создания документа"
    if valid_until < moment:
        return "DOC_DATE_MISMATCH_CERT_NOT_AFTER", "Сертификат истёк до даты создания документа"
    return None


@cache
def _editions() -> dict[str, dict[str, str]]:
    dictionary = sample_responses("1.2.643.5.1.13.13.11.1520")
    assert dictionary is not None
    rows = [{cell["column"]: cell["value"] for cell in row} for row in dictionary["data"]["list"]]
    return {row["ID"]: row for row in rows}
