"""The request and the response of the Clinics page."""

from __future__ import annotations

from typing import Literal

from msgspec import Struct

from medmost.operations.base import Request, operation
from medmost.operations.rights import Right

ActivityState = Literal["sending", "quiet", "inactive"]


class ClinicActivity(Struct, kw_only=True):
    """The changes that were received from one clinic, and its problems.

    `state` is `quiet` after 3 days without a change, and `inactive` after 30 days or if none was counted.
    Times are Unix timestamps. `safety_stops` lists the IDs of the active stops that apply to the clinic.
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


@operation("clinics.activity", Right.STATE)
class ListClinicActivity(Request[list[ClinicActivity]]):
    """List the activity of each clinic, starting with the clinics that need attention

    `search` is a part of a clinic's name, or its OID.
    """

    search: str | None = None
