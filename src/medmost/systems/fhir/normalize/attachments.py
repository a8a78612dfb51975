"""Deliver a report's plain-text attachments, and detect the content that cannot be delivered."""

import base64
import re
from datetime import datetime, timedelta
from typing import NamedTuple
from urllib.parse import parse_qsl

from medmost.domain.record import Doc
from medmost.systems.fhir.datatypes import date_text, element, elements, instant, string
from medmost.systems.fhir.graph import Graph

_CHARSET = re.compile(r"charset=\"?([\w-]+)", re.IGNORECASE)
_API_PATH = re.compile(r"/(Binary|DocumentReference|Media|DiagnosticReport)[/?]")
_SIGNING_PARAMETER = re.compile(
    r"(.*[-_])?(sig|signature|hmac|exp|expires?|expiry|expiration|expires?[-_]?(at|in)|access_token|hdnts)",
    re.IGNORECASE,
)
_JSON_WEB_TOKEN = re.compile(r"eyJ[\w-]+\.eyJ[\w-]+\.")
_CORRECTED_TITLE = re.compile(r"исправл|корректир|редакци|correct|amend|revis", re.IGNORECASE)
_ADDENDUM_TITLE = re.compile(r"дополнени|дополнительн|приложени|addend|appendix|supplement", re.IGNORECASE)
_ONE_EDITION = timedelta(hours=1)
"""Files that are created within this time belong together, such as a report and its chart."""
_ONE_ISSUE = timedelta(minutes=1)
"""Corrections that are created within this time are formats of one edition."""
_EARLIER = "Прежняя редакция"
_LATEST = "Последняя редакция"


class Attachments(NamedTuple):
    """The content of a report's `presentedForm`.

    Attributes:
        texts: The clinic's own texts.
        lines: The same texts, with headings if the report has several editions.
        is_incomplete: Whether the report has other content that the citizen cannot get.
    """

    texts: list[str]
    lines: list[str]
    is_incomplete: bool


def read_attachments(doc: Doc, graph: Graph, *, has_content: bool, is_corrected: bool) -> Attachments:
    """Read the attachments, and put the current one with a public link first.

    Embedded data is removed, because it is not synchronized.
    """
    forms = elements(doc, "presentedForm")
    for form in forms:
        url = string(form, "url")
        is_api = url.startswith(tuple(f"{base}/" for base in graph.bases)) or _API_PATH.search(url)
        if url and (is_api or _is_signed(url) or not url.startswith(("https://", "http://"))):
            form["url"] = ""
    headings = _edition_headings(forms, is_corrected=is_corrected)
    forms.sort(key=lambda form: not form.get("url"))
    texts = {id(form): _take_text(form) for form in forms}
    lines = [line for key, text in texts.items() if text for line in (headings.get(key, ""), text)]
    current = [form for form in forms if not headings.get(id(form), "").startswith(_EARLIER)]
    if len(current) < len(forms):
        current.sort(key=lambda form: id(form) not in headings)  # an addendum does not replace the report
        doc["presentedForm"] = current
    linked = current[0] if current and current[0].get("url") else None
    unlinked = [texts[id(form)] for form in forms if form is not linked]
    narrative = element(doc, "text").get("status")
    is_only_narrative = narrative not in (None, "empty") and not (has_content or forms)
    is_partial = not all(unlinked) or bool(doc.get("media")) or narrative == "additional"
    return Attachments(list(texts.values()), lines, is_partial or is_only_narrative)


def _edition_headings(forms: list[Doc], *, is_corrected: bool) -> dict[int, str]:
    """Return the heading of each form by its `id`, if a laboratory has kept an earlier edition."""
    dated = [
        (created_at, form)
        for form in forms
        if (created_at := _created_at(form)) and not _ADDENDUM_TITLE.search(string(form, "title"))
    ]
    corrections = [at for at, form in dated if _CORRECTED_TITLE.search(string(form, "title"))]
    if corrections:
        start = min(at for at in corrections if max(corrections) - at <= _ONE_ISSUE)
    elif is_corrected and dated:
        first = _first_word(min(dated, key=lambda entry: entry[0])[1])
        dated = [(at, form) for at, form in dated if _first_word(form) == first]  # others are addenda
        start = max(at for at, _ in dated) - _ONE_EDITION
    else:
        return {}
    if all(at >= start for at, _ in dated):
        return {}
    return {id(form): _heading(_EARLIER if at < start else _LATEST, form) for at, form in dated}


def _first_word(form: Doc) -> list[str]:
    """Return the part of a title that its editions share, although their dates or numbers differ."""
    return re.findall(r"[^\W\d_]+", string(form, "title").casefold())[:1]


def _created_at(form: Doc) -> datetime | None:
    creation = form.get("creation")
    return instant(creation) or instant(f"{creation}T00:00")


def _heading(edition: str, form: Doc) -> str:
    title = string(form, "title")
    return f"{edition} ({date_text(form['creation'])}){f': {title}' if title else ''}"


def _is_signed(url: str) -> bool:
    """Return whether a URL contains a temporary credential, as the download links of object storages do."""
    names = (name for name, _ in parse_qsl(url.partition("?")[2], keep_blank_values=True))
    return any(map(_SIGNING_PARAMETER.fullmatch, names)) or _JSON_WEB_TOKEN.search(url) is not None


def _take_text(form: Doc) -> str:
    content_type = string(form, "contentType")
    data = string(form, "data")
    form.pop("data", None)
    if not content_type.lower().startswith("text/plain"):
        return ""
    charset = _CHARSET.search(content_type)
    try:
        content = base64.b64decode("".join(data.split()), validate=True)
        return content.decode(charset[1] if charset else "utf-8-sig").strip()
    except ValueError, LookupError:
        return ""
