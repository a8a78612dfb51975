"""The permissions that operations and routes require."""

from enum import StrEnum


class Right(StrEnum):
    """A permission that a route requires. A route that declares none rejects all requests."""

    OPEN = "open"  # no login required
    STATE = "state"  # view counters, codes and settings, but no record data
    RECORDS = "records"  # view record lists and details, masked
    REPORTS = "reports"  # view audit and migration reports, with masked keys and field names
    VALUES = "values"  # view the same with unmasked values
    INCIDENTS = "incidents"  # read citizens' reports about one record
    JUDGE = "judge"  # review double-entry differences and view the entered values
    WORK = "work"  # resolve, replay, release and pause
    SETTINGS = "settings"  # manage stages, mappings and drift
    JOURNAL = "journal"
    USERS = "users"
    BULK = "bulk"  # execute a bulk action that another user proposed
    LINKS = "links"  # record consents that were given on paper
    NOTICES = "notices"  # manage notification recipients and rules
    OWN_DOCUMENTS = "own-documents"  # review and sign the documents that name the account's SNILS
    SIGN = "sign"  # sign off an audit or a migration; only for users who may read its report
