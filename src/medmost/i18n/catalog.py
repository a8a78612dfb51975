"""Babel catalogues: Russian is the text itself (msgid), English its translation (msgstr).

A new text is an entry in a `locale/*.po`, in the order of names:
the name it is asked for by (msgctxt) and both texts.
"""

from __future__ import annotations

from pathlib import Path

from babel.messages.pofile import read_po

from medmost.i18n.names import Lang
from medmost.i18n.system_titles import TitledTexts

Texts = dict[Lang, TitledTexts[str]]


def catalogue(path: Path) -> Texts:
    """Name -> text, in both languages. What is not translated is missing in English: a test fails on it."""
    russian: dict[str, str] = {}
    english: dict[str, str] = {}
    with path.open("rb") as file:
        for message in read_po(file, abort_invalid=True):
            if message.context:
                russian[message.context] = str(message.id)
                if message.string and not message.fuzzy:
                    english[message.context] = str(message.string)
    return {"ru": TitledTexts(russian), "en": TitledTexts(english)}
