"""Users, notifications, tasks, held records, links, signatures and the citizen's page."""

from __future__ import annotations

from support.console.actions import Case

CASES: list[Case] = []
EXEMPT: dict[str, str] = {}
PENDING = [
    "/documents/{id_:int}/sign",
    "/signing",
    "/links/{id_:int}/confirm",
    "/links/{id_:int}/revoke",
    "/notices/acknowledge",
    "/notices/contacts",
    "/notices/silence",
    "/notices/test",
    "/own/code",
    "/own/passkey",
    "/own/passkey/remove",
    "/own/password",
    "/own/reading",
    "/own/sessions",
    "/pairs/{pair:int}/follow",
    "/pairs/{pair:int}/identity",
    "/pairs/{pair:int}/release",
    "/pairs/{pair:int}/report",
    "/pairs/{pair:int}/withdrawn",
    "/pairs/{pair:int}/reopen",
    "/pairs/accept",
    "/patients/{pair:int}/read",
    "/reports/{id_:int}/decide",
    "/tasks/{task:str}",
    "/tasks/{task:str}/confirm",
    "/tasks/{task:str}/letter",
    "/users",
]
