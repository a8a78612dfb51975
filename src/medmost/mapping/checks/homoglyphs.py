"""Detection of invisible typos: mixed alphabets, unusual spaces and decomposed characters."""

import re
import unicodedata
from collections.abc import Iterator

from medmost.domain.errors import Fatal
from medmost.mapping.checks.errors import RuleErrors
from medmost.translation import gettext as _

_WORD = re.compile(r"[^\W\d_]+")


def check_homoglyphs(errors: RuleErrors, text: str, where: str, field: str) -> Iterator[Fatal]:
    """Check that a name or value uses NFC, ordinary spaces and a single alphabet in each word."""
    if unicodedata.normalize("NFC", text) != text or text != text.strip() or re.search(r"[^\S ]|  ", text):
        yield errors.error(
            where, field, _(t'"{text}" contains extra or unusual spaces, or decomposed letters (not NFC)')
        )
    for word in _WORD.findall(text):
        latin = "".join(char for char in word if char.isascii())
        if latin and any("а" <= char.lower() <= "я" or char in "ёЁ" for char in word):
            yield errors.error(
                where, field, _(t'the word "{word}" mixes Russian and Latin letters ({latin})')
            )
