"""Audits and double entry."""

from __future__ import annotations

from support.console.actions import Case

CASES: list[Case] = []
EXEMPT: dict[str, str] = {}
PENDING = [
    "/entries/{id_:int}",
    "/runs",
    "/runs/{what:str}/{id_:int}/sign",
]
