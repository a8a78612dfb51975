"""The limits of the check, and every exception to them."""

from typing import Final, NamedTuple

MAX_GROWTH: Final = 3
MIN_BUFFERS: Final = 15_000
"""A statement fails if one call needs more buffers than this, and `MAX_GROWTH` times as many as before."""
MAX_LOCKED_STATEMENTS: Final = 100
"""The limit for one transaction under the global lock, which handles at most 1,000 pairs."""


class Target(NamedTuple):
    """An absolute limit in the large state, for the cases whose names match a shell pattern."""

    title: str
    cases: str
    limit: int
    counts_statements: bool = False


class Exemption(NamedTuple):
    """The statements that a rule ignores in some cases. Both patterns are regular expressions."""

    cases: str
    statements: str
    reason: str


TARGETS: Final = (
    Target("one page of pair IDs, buffers", "query pages of pair IDs", 500),
    Target("a count, buffers per statement", "query count_*", 6_000),
    Target("database restored, buffers per statement", "procedure database restored*", 15_000),
    Target("status in a pilot, buffers per statement", "operation status", 15_000),
    Target("clinics connect, buffers per statement", "operation clinics.connect *", 15_000),
    Target("a request of the hub, buffers per statement", "hub *", 500),  # all schedules take over 700
    Target("a request of the hub, statements under the global lock", "hub *", 0, counts_statements=True),
    Target("purging 1,000 slots, statements", "procedure purge of 1,000 slots", 50, counts_statements=True),
)

MAY_GROW: Final = (
    Exemption(
        r"operation (link|documents)\.list .*by clinic",
        r"IN \(SELECT pair FROM record_clinic WHERE organization = ",
        "a list of one clinic's links or documents reads the IDs of all records of that clinic",
    ),
)
"""The exceptions to `MAX_GROWTH`."""

MAY_REPEAT: Final = (
    Exemption(
        "procedure database restored",
        "WITH RECURSIVE walk|INSERT INTO consent_mark",
        "a recovery checks all patients for erasures, in pages, and replays its log before any other work",
    ),
    Exemption(
        "operation person.erase",
        r"INSERT INTO erased_record|FROM document WHERE pair = \?|FROM bulk"
        "|SELECT DISTINCT patient_index FROM conflict",
        "an erasure lists each record and document of its patient, and checks each stored bulk proposal",
    ),
    Exemption(
        "operation key.rotate",
        r"UPDATE \w+ SET \w+_index = ",
        "a key rotation converts each blind index of a batch with its own statement",
    ),
    Exemption(
        "operation (clinics.(dis)?connect|channel.forget)|procedure remap",
        "UPDATE pair SET key_live = 0|INSERT INTO (former_key|pair_cause) ",
        "a copy has its original's body, so medmost holds it as a duplicate when it plans the copy again",
    ),
)
"""The exceptions to `MAX_LOCKED_STATEMENTS`."""

NOT_RUN: Final = {
    "operation backup": "only for SQLite",
    "page /api": "always responds with an error",
    "page /api/{path}": "always responds with an error",
    "page /help/files/{path}": "static files",
    "page /signing/cadesplugin_api.js": "a static file",
    "page /static/{file_path}": "static files",
    "page /link/esia": "needs a code from ESIA, so it runs as a part of /link/login",
    "page /link/gosuslugi": "ends the citizen's session, and reads nothing",
    "page /link/receipt": "needs a withdrawal by the citizen; /link runs the same search for receipts",
    "page /sign-in/openid": "needs an OpenID provider",
    "page /sign-in/openid/leave": "needs an OpenID provider",
    "page /sign-in/openid/return": "needs an OpenID provider",
}
"""The discovered cases that the check cannot run, with the reasons."""
