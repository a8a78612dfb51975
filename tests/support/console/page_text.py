"""The text that a user sees on a page."""

import re
from html import unescape


def visible_text(page: str) -> str:
    """Return the text that a user reads on a page.

    `code` and `pre` elements are omitted, because they contain codes, commands and raw text from the systems.
    """
    # This table contains names from the systems' own records.
    page = re.sub(r'<table class="list stack field-mapping">.*?</table>', " ", page, flags=re.DOTALL)
    body = re.sub(r"<(script|style|code|pre|template|textarea|kbd)\b.*?</\1>", " ", page, flags=re.DOTALL)
    labels = " ".join(re.findall(r'(?:aria-label|title|placeholder|alt|data-label)="([^"]*)"', body))
    text = unescape(re.sub(r"<[^>]+>", " ", body[body.index("<main") :]) + " " + labels)
    return re.sub(r"\w*\*+\w*", " ", text)  # masked IDs can end in arbitrary letters
