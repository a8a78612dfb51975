"""Loading of Babel message catalogs.

Each entry in a `locale/*.po` file contains a lookup key (msgctxt), the Russian source text (msgid) and the
English translation (msgstr). Add new entries in order of their keys.
"""

from __future__ import annotations

from pathlib import Path

from babel.messages.pofile import read_po

from medmost.i18n.names import Lang
from medmost.i18n.system_titles import TitledTexts

Texts = dict[Lang, TitledTexts[str]]


def load_catalog(path: Path) -> Texts:
    """Load a catalog as a mapping from key to text for each language.

    Untranslated and fuzzy entries are missing from the English mapping, which makes a test fail.
    """
    russian: dict[str, str] = {}
    english: dict[str, str] = {}
    with path.open("rb") as file:
        for message in read_po(file, abort_invalid=True):
            if message.context:
                russian[message.context] = str(message.id)
                if message.string and not message.fuzzy:
                    english[message.context] = str(message.string)
    return {"ru": TitledTexts(russian), "en": TitledTexts(english)}
