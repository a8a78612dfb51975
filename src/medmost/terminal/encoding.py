"""Encoding setup for standard output and standard error."""

import io
import sys


def configure_output_encoding() -> None:
    """Switch to UTF-8 if a stream cannot encode Cyrillic, and replace other unsupported characters."""
    for stream in (sys.stdout, sys.stderr):
        if not isinstance(stream, io.TextIOWrapper):
            continue
        try:
            "Я".encode(stream.encoding)
        except UnicodeEncodeError:
            stream.reconfigure(encoding="utf-8")
        stream.reconfigure(errors="replace")
