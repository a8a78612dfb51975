from __future__ import annotations

import io
import sys


def write_any_letter() -> None:
    """Writes UTF-8 where the locale has no Russian letters, and a sign for what else a locale lacks."""
    for stream in (sys.stdout, sys.stderr):
        if not isinstance(stream, io.TextIOWrapper):
            continue
        try:
            "Я".encode(stream.encoding)
        except UnicodeEncodeError:
            stream.reconfigure(encoding="utf-8")
        stream.reconfigure(errors="replace")
