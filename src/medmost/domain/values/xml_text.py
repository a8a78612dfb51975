"""The rule for characters that XML forbids, shared by all XML that medmost writes."""

import re
from typing import Final

_FORBIDDEN: Final = re.compile("[^\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")


def xml_safe(text: str) -> str:
    """Replace each forbidden character with a space.

    Most are line breaks from word processors (U+000B), so dropping them would join two words.
    """
    return _FORBIDDEN.sub(" ", text)
