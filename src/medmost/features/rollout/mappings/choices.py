"""Labels of schema drift findings, for the console and the commands."""

from typing import Final

from medmost.i18n.labels import Choices, Label

DRIFT_LABELS: Final = Choices(
    {
        "code": Label("new codes"),
        "format": Label("format changed"),
        "lost": Label("no longer returned"),
        "new": Label("new field"),
        "null": Label("can now be null"),
        "empty": Label("is empty more often than before"),
        "narrowed": Label("a value type is no longer used"),
        "renamed": Label("renamed"),
        "retyped": Label("value type changed"),
    }
)

RISK_LABELS: Final = Choices(
    {
        "breaking": Label("the field is held"),
        "risky": Label("needs review"),
        "safe": Label("safe"),
    }
)
