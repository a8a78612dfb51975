"""What somebody has to be allowed to ask."""

from __future__ import annotations

from enum import StrEnum


class Right(StrEnum):
    """What a route asks for. A route that names none is closed to everybody."""

    OPEN = "open"  # without sign-in
    STATE = "state"  # numbers, codes and settings: nothing of a record
    RECORDS = "records"  # lists and cards of records, masked
    REPORTS = "reports"  # reports of audits and migrations: masked keys, names of fields
    VALUES = "values"  # the same with what stands in them
    JUDGE = "judge"  # answer what double entry asks; see what was entered
    WORK = "work"  # decide, replay, let go, pause
    SETTINGS = "settings"  # stages, mappings, drift
    JOURNAL = "journal"
    USERS = "users"
    BULK = "bulk"  # carry out what somebody proposed for many records
    LINKS = "links"  # consents given on paper
    NOTICES = "notices"  # who is told of what
    SIGN = "sign"  # take what an audit or a migration came to: only for who may read its report
