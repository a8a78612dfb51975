"""The hub's requests for clinics, positions, doctors and free slots. Each takes one read transaction."""

from collections.abc import Callable
from typing import Any

from msgspec import structs

from medmost.domain.record import Fields
from medmost.domain.rollout.stages import Stage
from medmost.features.federal.booking.codes import Reason
from medmost.features.federal.booking.directory import Directory
from medmost.features.federal.booking.periods import QueryPeriod, span_of
from medmost.features.federal.booking.protocol import HubRequest
from medmost.store.transaction import Transaction
from medmost.sync.pairs.context import Context

QueryResult = dict[str, Any] | Reason
"""The values for the response's template, or the reason for a rejection."""
Query = Callable[[Transaction, HubRequest, Fields, Stage], QueryResult]
"""A query receives the fields of the patient's policy, and the stage of visits."""


class HubQueries:
    """The queries of a session. `by_method` has them under their names in both protocol versions."""

    def __init__(self, context: Context, directory: Directory) -> None:
        self._context = context
        self._directory = directory
        self.by_method: dict[str, Query] = {
            "GetMOInfoExtended": self._organizations,
            "GetServicePostSpecsInfo": self._posts,
            "GetServiceSpecsInfo": self._posts,
            "GetMOResourceInfo": self._doctors,
            "GetResourceInfo": self._doctors,
            "GetScheduleInfo": self._times,
        }

    def _organizations(self, tx: Transaction, request: HubRequest, policy: Fields, _: Stage) -> QueryResult:
        eligibility = self._directory.eligibility(tx, policy)
        posts = request.all("Post_Id")
        organizations = self._directory.organizations(tx, eligibility, _attached_clinic(policy), posts)
        return {"organizations": organizations} if organizations else "not_found"

    def _posts(self, tx: Transaction, request: HubRequest, policy: Fields, _: Stage) -> QueryResult:
        clinic = request.text("MO_Id") or request.text("MO_OID")
        posts = self._directory.posts(tx, self._directory.eligibility(tx, policy), clinic)
        return {"posts": posts} if posts else "not_found"

    def _doctors(self, tx: Transaction, request: HubRequest, policy: Fields, stage: Stage) -> QueryResult:
        # In protocol version 1, a position ID from `_posts` combines the organization and the position.
        spec_ids = [spec_id.rpartition("/") for spec_id in request.all("ServiceSpec_Id")]
        clinics = request.all("MO_OID", "MO_Id") + [clinic for clinic, _, _ in spec_ids if clinic]
        posts = request.all("Post_Id") + [post for _, _, post in spec_ids]
        span = self._span(request.text("Start_Date_Range"), request.text("End_Date_Range"))
        if span is None:
            return "unsupported"
        eligibility = self._directory.eligibility(tx, policy)
        offered = self._directory.organizations(tx, eligibility, _attached_clinic(policy), posts, clinics)
        doctors = {
            clinic.oid: staff if stage.share else [structs.replace(doctor, days=()) for doctor in staff]
            for clinic in offered
            if (staff := self._directory.doctors(tx, eligibility, clinic.oid, posts, span))
        }
        if not doctors:
            return "not_found"
        return {"doctors": doctors, "clinics": {clinic.oid: clinic for clinic in offered}}

    def _times(self, tx: Transaction, request: HubRequest, policy: Fields, stage: Stage) -> QueryResult:
        span = self._span(
            request.text("Start_Date_Range") or request.text("StartDateRange"),
            request.text("End_Date_Range") or request.text("EndDateRange"),
            request.text("Start_Time_Range") or request.text("StartTimeRange"),
            request.text("End_Time_Range") or request.text("EndTimeRange"),
        )
        if span is None:
            return "unsupported"
        eligibility = self._directory.eligibility(tx, policy)
        if schedules := request.all("Resource_Id"):
            slots = self._directory.times_of(tx, eligibility, schedules, span)
        else:
            clinic = request.text("MO_OID")
            doctor = request.text("Specialist_SNILS")
            posts = request.all("Post_Id")
            slots = self._directory.times(tx, eligibility, clinic, doctor, posts=posts, span=span)
        return {"times": slots} if slots and stage.share else "no_time"

    def _span(self, *limits: str) -> QueryPeriod | None:
        """Return the requested period, or None if it cannot be parsed."""
        try:
            return span_of(self._context.clock.now(), *limits)
        except ValueError:
            return None


def _attached_clinic(policy: Fields) -> str:
    return str(policy.get("clinic_oid") or "")
