"""Labels for the states of a link."""

from __future__ import annotations

from typing import Final

from medmost.i18n.labels import Choices, Label

LINK_STATE_LABELS: Final = Choices(
    {
        "active": Label("active"),
        "suspended": Label("suspended"),
        "waiting": Label("awaiting EMIAS"),
        "refused": Label("rejected"),
        "revoked": Label("withdrawn"),
    }
)
