"""The КУ ФЭР code tables for visit statuses and error messages. An installation can override them."""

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
"""The reasons for rejecting a request from the hub."""
STATUSES: Final = ("booked", "arrived", "fulfilled", "noshow", "cancelled", "rejected")


class Refusal(msgspec.Struct, frozen=True):
    """An error in the hub's format. `text` is displayed to the citizen."""

    code: str
    text: str


class Codes(msgspec.Struct, frozen=True):
    """The status table and the error table."""

    statuses: dict[str, str]
    refusals: dict[str, Refusal]


def load_codes(own: Path | None = None) -> Codes:
    """Load `fer-status.csv` and `fer-codes.csv`. Files in the directory `own` override the built-in ones.

    Raises:
        Fatal MM-FER-TABLE: A file cannot be read or is missing a required row.
    """
    error_code = "MM-FER-TABLE"
    statuses = read_codes("fer-status.csv", ("status", "code"), own, error_code, STATUSES)
    refusals = read_codes("fer-codes.csv", ("reason", "code", "text"), own, error_code, get_args(Reason))
    return Codes(
        {status: code for status, (code,) in statuses.items()},
        {reason: Refusal(code, text) for reason, (code, text) in refusals.items()},
    )
