"""Parsing of next-page links and tokens."""

import base64
import re
from typing import Final
from urllib.parse import parse_qsl, urlsplit

_QUOTED: Final = r'"(?:[^"\\]|\\.)*"'
_LINK: Final = re.compile(rf'<([^<>]*)>((?:[^,"]|{_QUOTED})*)')
_PARAMETER: Final = re.compile(rf';\s*([^\s;="]+)\s*(?:=\s*({_QUOTED}|[^\s;]*))?')
_SIZE: Final = re.compile("size|limit|top|per|count", re.IGNORECASE)
_NUMBER: Final = re.compile(r"(?<![\w.:-])\d{1,9}(?![\w.:-])|(?<=\D:)\d{1,9}(?![\w.:-])")


def next_link(value: str) -> str | None:
    """Return the URL of the next page, given either that URL or a `Link` header (RFC 8288)."""
    if not value.lstrip().startswith("<"):
        return value
    for target, parameters in _LINK.findall(value):
        relations = [text for name, text in _PARAMETER.findall(parameters) if name.lower() == "rel"]
        if relations and "next" in relations[0].strip('"').lower().split():
            return str(target)
    return None


def counts_rows(token: str, first_page_rows: int) -> bool:
    """Return whether the token or URL of a second page contains its page number or offset.

    Such a token points to other rows when an earlier row leaves the list. Base64 is decoded.
    """
    parameters = parse_qsl(urlsplit(token).query) if "?" in token else [("", token)]
    texts = [text for name, text in parameters if not _SIZE.search(name)]
    numbers = {int(number) for text in (*texts, *map(_decoded, texts)) for number in _NUMBER.findall(text)}
    return not numbers.isdisjoint({1, 2, first_page_rows - 1, first_page_rows, first_page_rows + 1})


def _decoded(text: str) -> str:
    try:
        return base64.urlsafe_b64decode(text + "==").decode("ascii")
    except ValueError:
        return ""
