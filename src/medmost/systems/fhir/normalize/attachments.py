"""Deliver a report's plain-text attachments, and detect the content that cannot be delivered."""

from __future__ import annotations

import base64
import re
from urllib.parse import parse_qsl

from medmost.domain.record import Doc
from medmost.systems.fhir.datatypes import element, elements, string
from medmost.systems.fhir.graph import Graph

_CHARSET = re.compile(r"charset=\"?([\w-]+)", re.IGNORECASE)
_API_PATH = re.compile(r"/(Binary|DocumentReference|Media|DiagnosticReport)[/?]")
_SIGNING_PARAMETER = re.compile(
    r"(.*[-_])?(sig|signature|hmac|exp|expires?|expiry|expiration|expires?[-_]?(at|in)|access_token|hdnts)",
    re.IGNORECASE,
)
_JSON_WEB_TOKEN = re.compile(r"eyJ[\w-]+\.eyJ[\w-]+\.")


def read_attachments(doc: Doc, graph: Graph, *, has_content: bool) -> tuple[list[str], bool]:
    """Return the attached texts, and whether the report has other content that the citizen cannot get.

    The attachment with a public link is put first. Embedded data is removed, because it is not synchronized.
    """
    forms = elements(doc, "presentedForm")
    for form in forms:
        url = string(form, "url")
        is_api = url.startswith(tuple(f"{base}/" for base in graph.bases)) or _API_PATH.search(url)
        if url and (is_api or _is_signed(url) or not url.startswith(("https://", "http://"))):
            form["url"] = ""
    forms.sort(key=lambda form: not form.get("url"))
    texts = [_take_text(form) for form in forms]
    unlinked = texts[1:] if forms and forms[0].get("url") else texts
    narrative = element(doc, "text").get("status")
    is_only_narrative = narrative not in (None, "empty") and not (has_content or forms)
    is_partial = not all(unlinked) or bool(doc.get("media")) or narrative == "additional"
    return texts, is_partial or is_only_narrative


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
    except (ValueError, LookupError):
        return ""
