"""Stages, mappings, clinics, pauses, limits and migrations."""

from __future__ import annotations

from support.console.actions import Case

CASES: list[Case] = []
EXEMPT: dict[str, str] = {}
PENDING = [
    "/clinics",
    "/drift/{id_:int}",
    "/limits/{place:str}",
    "/mappings/apply",
    "/mappings/{kind:str}/amend",
    "/mappings/{kind:str}/reject",
    "/runs/migration",
    "/schedule/{kind:str}",
    "/stages",
    "/stages/{kind:str}",
    "/stages/{kind:str}/approve",
    "/stages/{kind:str}/cancel",
    "/stages/{kind:str}/pause",
    "/systems/{side:str}/pause",
]
