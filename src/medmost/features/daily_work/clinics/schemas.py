"""The requests and responses for the activity and the connections of clinics."""

from typing import Final, Literal

from msgspec import Struct, field

from medmost.operations.base import LocalizedText, Request, WriteOperation, operation
from medmost.operations.results import WaitingRecords
from medmost.operations.rights import Right

QUIET_AFTER_SECONDS: Final = 3 * 86_400
"""Longer than a weekend."""
ActivityState = Literal["sending", "quiet", "inactive"]


class ClinicActivity(Struct, kw_only=True):
    """The changes that were received from one clinic, and its problems.

    `state` is `quiet` after 3 days without a change, and `inactive` after 30 days or if none was counted.
    Times are Unix timestamps. `safety_stops` lists the IDs of the active stops that apply to the clinic.
    `disconnected_kinds` lists the data types for which it is not connected, and `proposed_kinds` those for
    which its connection awaits a second user. `waiting` includes the departments that follow the clinic,
    and `own_waiting` does not. `awaits_approval` is also true if it follows a proposed clinic or `others`.
    `disconnected_by` and `disconnected_at` describe the oldest disconnection that applies, if it is known.
    """

    oid: str
    name: str
    state: ActivityState
    changes_today: int
    changes_in_7_days: int
    last_change_at: float | None
    last_result_at: float | None
    records_in_tasks: int
    safety_stops: list[int]
    disconnected_kinds: list[str] = []
    proposed_kinds: list[str] = []
    waiting: WaitingRecords = field(default_factory=WaitingRecords)
    own_waiting: WaitingRecords = field(default_factory=WaitingRecords)
    awaits_approval: bool = False
    disconnected_by: str | None = None
    disconnected_at: float | None = None


@operation("clinics.activity", Right.STATE)
class ListClinicActivity(Request[list[ClinicActivity]]):
    """List the activity of each clinic, starting with the clinics that need attention

    `search` is a part of a clinic's name, or its OID. A limited clerk gets only their own clinic.
    """

    search: str | None = None
    organization: str = ""


class KindConnection(Struct, kw_only=True):
    """The connection of a clinic for one data type, and the proposal to connect it, if there is one."""

    connected: bool
    proposed_by: str | None = None
    proposed_at: float | None = None


class ClinicConnection(Struct, kw_only=True):
    """The connections of a clinic by data type.

    The OID `others` stands for the clinics without an entry of their own, and for records without a clinic.
    """

    oid: str
    name: str
    kinds: dict[str, KindConnection]


class ConnectionChange(Struct, kw_only=True):
    """The clinics of a request after the change, followed by their departments that have their own entry."""

    clinics: list[ClinicConnection]
    warnings: list[LocalizedText] = []


@operation("clinics.connections", Right.STATE)
class ListClinicConnections(Request[list[ClinicConnection]]):
    """List the connections of `others` and of each clinic with its own entry or a proposal"""


class ConnectionProposal(Struct, kw_only=True):
    """The clinics that one user has proposed to connect for one data type, or for all if `kind` is null.

    `clinics` maps OIDs to names. `waiting` counts the records that the approval releases, by data type.
    `departments` counts the departments that it connects with these clinics.
    """

    id: str
    by: str
    kind: str | None
    clinics: dict[str, str]
    waiting: dict[str, WaitingRecords]
    departments: int = 0


@operation("clinics.proposals", Right.STATE)
class ListConnectionProposals(Request[list[ConnectionProposal]]):
    """List the proposals to connect clinics, with the number of records that each would release"""


@operation("clinics.connect", Right.SETTINGS)
class ConnectClinics(WriteOperation[ConnectionChange]):
    """Propose to connect clinics, or approve another user's proposal

    `clinics` contains OIDs or `others`. Without `kind`, the request applies to all data types. Once a second
    user has repeated it, the records that were not copied are delivered. If `seen` is given, the request only
    approves the proposal with that ID.
    """

    clinics: list[str]
    kind: str | None = None


@operation("clinics.reject", Right.SETTINGS)
class RejectConnection(WriteOperation[ConnectionChange]):
    """Reject or withdraw a proposal to connect clinics

    `clinics` contains OIDs or `others`. Without `kind`, the request applies to all data types. No connection
    changes, so a clinic without its own entry still follows `others`.
    """

    clinics: list[str]
    kind: str | None = None


@operation("clinics.disconnect", Right.SETTINGS)
class DisconnectClinics(WriteOperation[ConnectionChange]):
    """Disconnect clinics immediately, so that their records get no first copy at Gosuslugi

    `clinics` contains OIDs or `others`. Without `kind`, the request applies to all data types. Existing
    copies stay current, and citizens' bookings are delivered.
    """

    clinics: list[str]
    kind: str | None = None
