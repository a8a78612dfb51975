"""The line with which medmost marks a corrected result, for checks that compare the clinic's own text."""

from __future__ import annotations

import re
from typing import Any

_MARK = re.compile(r"\AРезультат (исправлен|дополнен) \d\d\.\d\d\.\d{4} \d\d:\d\d(\n|\Z)")


def without_correction_mark(conclusion: Any) -> Any:
    return (_MARK.sub("", conclusion) or None) if isinstance(conclusion, str) else conclusion
