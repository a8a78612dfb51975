"""Keep the citizen's comment apart from the staff's notes in `Appointment.comment`.

R4 has `comment` for staff and `patientInstruction` for the patient. The citizen's own comment must still
reach the staff, so it is stored between two tags. Only that part is shown at the portal.
"""

import re
from typing import Any, Final

from medmost.domain.record import SYSTEM_NAMES, Side

_TAG: Final = SYSTEM_NAMES[Side.GOSUSLUGI].ru
_CITIZENS_PART: Final = re.compile(rf"\[{_TAG}\](.*?)\[/{_TAG}\]", re.DOTALL)


def citizens_part(comment: Any) -> str | None:
    match = _CITIZENS_PART.search(comment) if isinstance(comment, str) else None
    return match[1].strip() or None if match else None


def with_citizens_part(comment: Any, text: Any) -> str | None:
    """Return a stored comment in which `text` replaces the citizen's part. The staff's notes are retained."""
    notes = _CITIZENS_PART.sub("", comment).strip() if isinstance(comment, str) else ""
    return "\n".join(filter(None, (notes, text and f"[{_TAG}] {text} [/{_TAG}]"))) or None
