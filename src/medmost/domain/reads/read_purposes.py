"""Why records were read, which decides what they prove."""

from typing import Final, NamedTuple

from medmost.domain.safety_stops import Limit


class ReadPurpose(NamedTuple):
    """The origin of the observations in a unit of work. The defaults describe a page of a polled list.

    Attributes:
        action: The name in the journal.
        may_be_outdated: A newer version may have been stored since the system sent this one.
        is_by_id: The records were requested by their IDs in order to check them.
        is_reread: Verification or an audit found the changes, so the safety stops count them by time.
        compares_content: A record can be new even if its version is the stored one.
        is_repair: An operator asked to accept the records as they are now.
        may_rewind: A version or a deletion that is stored as later does not overrule the record.
        unwitnessed_limit: The limit for inferred deletions, if no record of their kind could be read.
    """

    action: str
    is_webhook: bool = False
    may_be_outdated: bool = False
    is_by_id: bool = False
    is_reread: bool = False
    compares_content: bool = False
    is_repair: bool = False
    may_rewind: bool = False
    unwitnessed_limit: Limit | None = None

    @property
    def lacks_witness(self) -> bool:
        return self.unwitnessed_limit is not None


WEBHOOK: Final = ReadPurpose("webhook", is_webhook=True, may_be_outdated=True)
READ: Final = ReadPurpose("read", may_be_outdated=True, is_by_id=True)
LAST_READ: Final = READ._replace(compares_content=True)
"""The read before a registration. A new label on an Encounter or a Patient changes no version of a record."""
CITIZEN_REQUEST: Final = ReadPurpose("asked")
"""A booking or cancellation that a citizen requests through medmost."""
REPAIR: Final = ReadPurpose(
    "audit.repair", is_by_id=True, compares_content=True, is_repair=True, may_rewind=True
)
VERIFY: Final = ReadPurpose("verify", may_be_outdated=True, is_reread=True, compares_content=True)
FOUND_AGAIN: Final = ReadPurpose("verify.found", is_reread=True, may_rewind=True)
"""A record that verification has found after its deletion."""
