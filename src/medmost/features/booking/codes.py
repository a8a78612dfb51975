"""The tables of КУ ФЭР that a site may correct: statuses of a visit, and refusals with their words."""

from __future__ import annotations

from pathlib import Path
from typing import Final, Literal, get_args

import msgspec

from medmost.systems.code_tables import read_codes

Reason = Literal[
    "not_found",
    "session_over",
    "unknown_patient",
    "no_time",
    "slot_taken",
    "refused",
    "not_cancelled",
    "later",
    "unsupported",
]
"""Why the hub gets no for an answer."""
STATUSES: Final = ("booked", "arrived", "fulfilled", "noshow", "cancelled", "rejected")


class Refusal(msgspec.Struct, frozen=True):
    """A refusal as the hub hears it: `text` is for the citizen."""

    code: str
    text: str


class Codes(msgspec.Struct, frozen=True):
    """Both tables."""

    statuses: dict[str, str]
    refusals: dict[str, Refusal]


def load_codes(own: Path | None = None) -> Codes:
    """Reads `fer-status.csv` and `fer-codes.csv`, from the folder `own` where they are there.

    Raises Fatal MM-FER-TABLE for a file that cannot be read or lacks a row.
    """
    table = "MM-FER-TABLE"
    statuses = read_codes("fer-status.csv", ("status", "code"), own, table, STATUSES)
    refusals = read_codes("fer-codes.csv", ("reason", "code", "text"), own, table, get_args(Reason))
    return Codes(
        {status: code for status, (code,) in statuses.items()},
        {reason: Refusal(code, text) for reason, (code, text) in refusals.items()},
    )
