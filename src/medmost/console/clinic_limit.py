"""Keep the figures of other clinics from a clerk who is limited to one. Every page, file and route uses this.

The installation's present state and counts are not limited, because the wall display shows them to anyone.
"""

from typing import Any

from litestar.exceptions import PermissionDeniedException
from msgspec import UNSET

from medmost.auth.roles import SignedInUser
from medmost.features.daily_work.clinics.schemas import ListClinicConnections, ListConnectionProposals
from medmost.features.daily_work.safety_stops.schemas import HeldChanges
from medmost.features.daily_work.status.schemas import ShowShift
from medmost.features.daily_work.tasks.schemas import TaskDetails
from medmost.features.federal.documents.schemas import ListDocuments
from medmost.features.reconciliation.audit.schemas import ListFindings
from medmost.features.records.pairs.schemas import ListClinics
from medmost.features.rollout.double_entry.schemas import CountEntries
from medmost.operations.base import Request
from medmost.store.controls.clinic_connections import OTHERS


def limit_request(user: SignedInUser, request: Request[Any]) -> None:
    """Set the request's filter `clinic`. Refuse a month's totals, which are not counted by clinic."""
    if not user.organization:
        return
    if isinstance(request, ShowShift) and request.month:
        raise PermissionDeniedException
    # One patient can have records in any clinic.
    is_one_patient = (isinstance(request, ListDocuments) and request.patient is not None) or (
        isinstance(request, ListFindings) and request.pair is not None
    )
    if "clinic" in request.__struct_fields__ and not is_one_patient:
        setattr(request, "clinic", user.organization)  # noqa: B010  # only some requests declare it


def limit_response(user: SignedInUser, request: Request[Any], response: Any) -> Any:
    """Remove the other clinics from a response that has no filter for them."""
    if not (own := user.organization):
        return response
    if isinstance(request, ListClinics | ListClinicConnections):
        return [row for row in response if row.oid in (own, OTHERS)]
    if isinstance(request, ListConnectionProposals):
        return [row for row in response if row.clinics.keys() == {own}]
    if isinstance(request, CountEntries) and "organization" in request.by:
        return [row for row in response if row.organization == own]
    if isinstance(response, TaskDetails):
        response.clinics = [own]
    if isinstance(response, HeldChanges):
        if not user.covers(response.clinics):
            raise PermissionDeniedException
        response.circumstances = UNSET
    return response
