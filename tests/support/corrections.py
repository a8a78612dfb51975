"""The line with which medmost marks a corrected result, for checks that compare the clinic's own text."""

import re
from typing import Any

_MARK = re.compile(r"\AРезультат (исправлен|дополнен) \d\d\.\d\d\.\d{4} \d\d:\d\d(\n|\Z)")


CANCELED_COPY = {"status": "cancelled", "conclusion": None, "observations": [], "document_url": None}
"""The fields in which the copy of a canceled result differs from the final one."""


def without_correction_mark(conclusion: Any) -> Any:
    return (_MARK.sub("", conclusion) or None) if isinstance(conclusion, str) else conclusion
