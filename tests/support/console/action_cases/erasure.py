"""The erasure of a patient."""

from __future__ import annotations

from support.console.actions import Case

CASES: list[Case] = []
EXEMPT: dict[str, str] = {}
PENDING = [
    "/links/erase",
]
