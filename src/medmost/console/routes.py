"""The route table of the JSON API.

Each entry maps a method and path to an operation and lists the fields that clients may set. Endpoints that
need a custom handler are defined in the features' `api` and `*_api` modules.
"""

from typing import Annotated, Final, Literal

from litestar.params import QueryParameter
from msgspec import Meta

from medmost.auth.roles import Right
from medmost.features.administration.journal import schemas as journal
from medmost.features.administration.users import schemas as users
from medmost.features.citizens.citizen import schemas as citizen
from medmost.features.citizens.links import schemas as links
from medmost.features.daily_work.bulk import schemas as bulk
from medmost.features.daily_work.clinics import schemas as clinics
from medmost.features.daily_work.notifications import schemas as notifications
from medmost.features.daily_work.patients import schemas as patients
from medmost.features.daily_work.safety_stops import schemas as safety_stops
from medmost.features.daily_work.schedule import schemas as schedule
from medmost.features.daily_work.status import schemas as status
from medmost.features.daily_work.tasks import schemas as tasks
from medmost.features.federal.booking import schemas as booking
from medmost.features.federal.documents import schemas as documents
from medmost.features.reconciliation.audit import schemas as audit
from medmost.features.records.assignments import schemas as assignments
from medmost.features.records.conflicts import schemas as conflicts
from medmost.features.records.failed_deliveries import schemas as failed_deliveries
from medmost.features.records.pairs import schemas as pairs
from medmost.features.rollout.double_entry import schemas as double_entry
from medmost.features.rollout.mappings import schemas as mappings
from medmost.features.rollout.stages import schemas as stages
from medmost.features.setup.checks import schemas as checks
from medmost.web.params import After, OneKind, ShortText
from medmost.web.route_factory import route

CorrelationId = Annotated[
    str | None,
    QueryParameter(
        max_length=100, description="Correlation ID that links a change notification to its write"
    ),
]

Before = Annotated[
    float | None,
    QueryParameter(ge=0, le=1e12, description="Pagination cursor: `more` from the previous page"),
]

Since = Annotated[
    float | None, QueryParameter(ge=0, le=1e12, description="Only items at or after this Unix timestamp")
]

ByPeople = Annotated[bool, QueryParameter(description="Only actions performed by users")]

Day = Annotated[
    str | None, QueryParameter(max_length=10, description="YYYY-MM-DD, Moscow time; defaults to today")
]

ConflictState = Annotated[str, QueryParameter(name="state", pattern="^(open|resolved|decided|void)$")]

ReportState = Annotated[str, QueryParameter(name="state", pattern=f"^({'|'.join(citizen.STATES)})$")]

WaitingState = Annotated[
    str | None, QueryParameter(name="state", pattern=f"^({'|'.join(pairs.LIST_STATES)})$")
]

DoctorKey = Annotated[
    str | None,
    QueryParameter(pattern="^[0-9a-f]{16,128}$", description="A key from `doctors` in the response"),
]

PatientOf = Annotated[
    int | None, QueryParameter(ge=0, le=2**53, description="A record ID: only items of that record's patient")
]

RecordId = Annotated[int | None, QueryParameter(ge=0, le=2**53, description="Only items of this record")]

EndsBefore = Annotated[
    float | None, QueryParameter(ge=0, le=1e12, description="Only items before this Unix timestamp")
]

DocumentState = Annotated[str, QueryParameter(name="state")]

DocumentIds = Annotated[
    list[Annotated[int, Meta(ge=0, le=2**53)]], QueryParameter(max_items=documents.MAX_BATCH)
]

SIGNER: Final = {"signer": lambda user: user.snils}

Lang = Annotated[Literal["ru", "en"], QueryParameter()]

Month = Annotated[
    str | None, QueryParameter(max_length=7, description="YYYY-MM, Moscow time; replaces `hours`")
]

Hours = Annotated[float, QueryParameter(gt=0, le=744)]

Order = Annotated[Literal["oldest", "newest", "field"], QueryParameter()]

RECORD_FILTERS: Final = {
    "clinic": Annotated[
        str | None, QueryParameter(max_length=100, description="Only items of the clinic with this OID")
    ],
    "older": Annotated[
        float | None, QueryParameter(ge=0, le=1e6, description="Minimum waiting time, in hours")
    ],
    "assigned_to": Annotated[
        str | None, QueryParameter(max_length=100, description="Assignee; empty selects unassigned records")
    ],
}
"""List filters for API clients, equivalent to those on the console's pages."""

Only = Annotated[
    Literal["all", "deletes", "others"], QueryParameter(description="Only deletions, or only other changes")
]

VALUES: Final = {"values": lambda user: user.may(Right.VALUES)}
"""Includes record values only if the user has permission to view them."""

OWN: Final = {"organization": lambda user: user.organization}
"""Restricts a clerk to the clerk's own organization."""

ROUTES: Final = (
    # items that need manual review
    route("GET /api/v1/conflicts", conflicts.ListConflictPage, "work",
          query={"state_": ConflictState, "kind": OneKind, "after": After, "field": ShortText, "order": Order}
          | RECORD_FILTERS),
    route("GET /api/v1/conflicts/fields", conflicts.ListDisputedFields, "work",
          query={"state_": ConflictState, "kind": OneKind}),
    route("GET /api/v1/conflicts/{id_:int}", conflicts.ShowConflict, "work", by_user=VALUES),
    route("POST /api/v1/conflicts/{id_:int}", conflicts.ResolveConflict, "work",
          body=("take", "field", "value", "leave", "reason", "undo")),
    route("POST /api/v1/conflicts/{id_:int}/alike", conflicts.ResolveAlike, "work",
          body=("take", "reason", "undo")),
    route("POST /api/v1/conflicts/{id_:int}/undo", conflicts.UndoDecision, "work"),
    route("POST /api/v1/conflicts/{id_:int}/restore", conflicts.RestoreValue, "work",
          body=("take", "reason")),
    route("GET /api/v1/waiting", pairs.ListPairs, "work",
          query={"state_": WaitingState, "kind": OneKind, "after": After,
                 "clinic": ShortText, "assigned_to": ShortText}),
    route("GET /api/v1/waiting/causes", pairs.ListCauses, "work", query={"kind": OneKind}, by_user=VALUES),
    route("GET /api/v1/assignments", assignments.ListAssignments, "work"),
    route("POST /api/v1/pairs/{pair:int}/take", assignments.TakeRecord, "work", body=("instead_of",),
          by_user=OWN),
    route("POST /api/v1/pairs/{pair:int}/leave", assignments.LeaveRecord, "work"),
    route("GET /api/v1/tasks", tasks.ListTasks, "work",
          query={"kind": OneKind, "cause": ShortText, "clinic": ShortText, "assigned_to": ShortText}),
    route("GET /api/v1/tasks/{task:str}", tasks.ShowTask, "work",
          query={"clinic": ShortText, "after": After}, by_user=VALUES),
    route("GET /api/v1/tasks/{task:str}/refs", tasks.ListTaskRefs, "work", query={"clinic": ShortText}),
    route("POST /api/v1/tasks/{task:str}", tasks.UpdateTask, "work",
          body=("owner", "waiting_until", "note", "clinic")),
    route("POST /api/v1/tasks/{task:str}/letter", tasks.WriteLetter, "work",
          body=("recipient", "waiting_until", "urgent_until", "clinic")),
    route("GET /api/v1/tasks/{task:str}/letters/{recipient:str}", tasks.ShowLetter, "work"),
    route("GET /api/v1/findings", audit.ListFindings, "runs",
          query={"kind": OneKind, "what": ShortText, "clinic": RECORD_FILTERS["clinic"], "pair": RecordId}),
    route("POST /api/v1/findings/repair", audit.RepairFindings, "runs", body=("ids",)),
    route("GET /api/v1/accepted", tasks.ListAccepted, "work", query={"after": After}),
    route("POST /api/v1/accepted", tasks.AcceptRecords, "work", body=("pairs", "reason")),
    route("POST /api/v1/pairs/{pair:int}/reopen", tasks.ReopenRecord, "work"),
    route("POST /api/v1/patients/search", patients.FindPatients, "work", body=("text",)),
    route("GET /api/v1/patients/{pair:int}", patients.ShowPatient, "work",
          query={"after": After}, by_user=VALUES),
    route("POST /api/v1/patients/{pair:int}/read", patients.ReadPatient, "work"),
    route("POST /api/v1/links/explain", links.ExplainLinks, "work", body=("links",)),
    route("GET /api/v1/clinics", pairs.ListClinics, "work"),
    route("POST /api/v1/mappings/{kind:str}/amend", mappings.AmendMapping, "mappings",
          body=("field", "side", "value", "means", "after", "format")),
    route("POST /api/v1/mappings/{kind:str}/reject", mappings.RejectMapping, "mappings"),
    route("GET /api/v1/brakes", safety_stops.ListSafetyStops, "work"),
    route("GET /api/v1/brakes/{id_:int}", safety_stops.ShowSafetyStop, "work",
          query={"only": Only, "kind": OneKind, "after": After}, by_user=VALUES),
    route("GET /api/v1/pairs/{pair:int}", pairs.ShowCard, "work", by_user=VALUES),
    route("POST /api/v1/pairs/{pair:int}/release", pairs.ReleasePair, "work"),
    route("POST /api/v1/pairs/{pair:int}/follow", links.FollowLink, "work", body=("same",)),
    route("GET /api/v1/pairs/{pair:int}/identity", pairs.ShowIdentity, "work"),
    route("POST /api/v1/pairs/names", pairs.NamePairs, "work", body=("pairs",)),
    route("POST /api/v1/pairs/describe", pairs.DescribePairs, "work", body=("pairs",)),
    route("POST /api/v1/search", pairs.FindPairs, "work", body=("policy_number",)),
    route("GET /api/v1/dead", failed_deliveries.ListFailedDeliveries, "work",
          query={"kind": OneKind, "after": After} | RECORD_FILTERS),
    route("GET /api/v1/dead/count", failed_deliveries.CountFailedDeliveries, "work",
          query={"kind": OneKind} | RECORD_FILTERS),
    route("POST /api/v1/bulk", bulk.ProposeBulk, "bulk", status=201,
          body=("act", "kind", "field", "ids", "take", "value", "leave", "reason", "clinic", "older",
                "assigned_to")),
    route("POST /api/v1/bulk/{id_:int}/approve", bulk.ApproveBulk, "bulk", sensitive=True),
    route("POST /api/v1/bulk/{id_:int}/undo", bulk.UndoBulk, "bulk"),
    route("POST /api/v1/bulk/{id_:int}/withdraw", bulk.WithdrawBulk, "bulk"),
    # stages, pauses, mappings
    route("GET /api/v1/stages", stages.ShowStages, "settings"),
    route("PUT /api/v1/stages/{kind:str}", stages.SetStage, "settings", body=("stage",)),
    route("POST /api/v1/stages/{kind:str}/approve", stages.ApproveStage, "settings",
          body=("seen",), needs_body=False),
    route("POST /api/v1/stages/{kind:str}/cancel", stages.CancelTrial, "settings"),
    route("POST /api/v1/stages/{kind:str}/restart", stages.RestartTrial, "settings"),
    route("POST /api/v1/pause", stages.SetPause, "settings", body=("paused", "kind", "reason", "minutes")),
    route("GET /api/v1/clinics/connections", clinics.ListClinicConnections, "settings"),
    route("POST /api/v1/clinics/connect", clinics.ConnectClinics, "settings",
          body=("clinics", "kind", "seen")),
    route("GET /api/v1/clinics/proposals", clinics.ListConnectionProposals, "settings"),
    route("POST /api/v1/clinics/reject", clinics.RejectConnection, "settings", body=("clinics", "kind")),
    route("POST /api/v1/clinics/disconnect", clinics.DisconnectClinics, "settings", body=("clinics", "kind")),
    route("GET /api/v1/gates", stages.ShowGates, "launch"),
    route("GET /api/v1/entries", double_entry.ListEntries, "launch",
          query={"kind": OneKind, "verdict": ShortText, "after": After, "organization": ShortText},
          by_user=OWN),
    route("GET /api/v1/entries/{id_:int}", double_entry.ShowEntry, "launch",
          by_user={"values": lambda user: user.may(Right.JUDGE), **OWN}),
    route("GET /api/v1/entries/corrections", double_entry.ListCorrections, "launch",
          query={"kind": OneKind, "organization": ShortText},
          by_user=OWN),
    route("POST /api/v1/entries/names", double_entry.NameEntries, "launch", body=("pairs",), by_user=OWN),
    route("POST /api/v1/entries/needed", double_entry.ShowNeeded, "launch", body=("policy_number",)),
    route("GET /api/v1/mappings", mappings.ShowTables, "mappings", query={"lang": Lang}),
    route("POST /api/v1/mappings/{kind:str}/try", mappings.TryMapping, "mappings", body=("side", "document")),
    route("GET /api/v1/mappings/changes", mappings.DiffMappings, "mappings"),
    route("POST /api/v1/mappings/changes", mappings.ApplyMappings, "mappings", body=("kind", "seen")),
    route("GET /api/v1/crosswalks", mappings.ListCrosswalks, "mappings"),
    route("GET /api/v1/crosswalks/{name:str}", mappings.ShowCrosswalk, "mappings"),
    route("GET /api/v1/drift", mappings.ShowDrift, "mappings"),
    # synchronization status
    route("POST /api/v1/check", checks.CheckSystems, "status"),
    route("GET /api/v1/unverified", checks.ShowUnverified, "status"),
    route("GET /api/v1/counts", status.ShowCounts, "status", automatic=True),
    route("GET /api/v1/shift", status.ShowShift, "status", query={"hours": Hours, "month": Month}),
    route("GET /api/v1/clinics/activity", clinics.ListClinicActivity, "status", query={"search": ShortText},
          by_user=OWN),
    route("GET /api/v1/schedule", schedule.ShowSchedule, "status"),
    route("POST /api/v1/schedule/{kind:str}/now", schedule.ReadNow, "status"),
    route("PUT /api/v1/limits/{place:str}", schedule.SetLimits, "status", body=("values", "reason")),
    route("DELETE /api/v1/limits/{place:str}", schedule.ResetLimits, "status"),
    route("GET /api/v1/bookings", booking.ShowBookings, "bookings", query={"day": Day}),
    route("GET /api/v1/journal", journal.ListJournal, "journal",
          query={"act": ShortText, "actor": ShortText, "way": CorrelationId, "before": Before, "since": Since,
                 "by_people": ByPeople, "patient": PatientOf}),
    route("POST /api/v1/journal/verify", journal.VerifyJournal, "journal"),
    # signed documents
    route("GET /api/v1/documents", documents.ListDocuments, "documents",
          query={"state_": DocumentState, "after": After, "kind": OneKind, "clinic": ShortText,
                 "doctor": DoctorKey, "patient": PatientOf, "since": Since, "before": EndsBefore}),
    route("GET /api/v1/documents/own", documents.ListOwnDocuments, "documents", by_user=SIGNER),
    route("GET /api/v1/documents/own/files", documents.ShowOwnFiles, "documents", query={"ids": DocumentIds},
          by_user=SIGNER),
    route("GET /api/v1/documents/{id_:int}", documents.ShowDocument, "documents"),
    route("POST /api/v1/documents/{id_:int}/sign", documents.SignDocument, "documents", body=("signature",)),
    # notifications
    route("GET /api/v1/notices", notifications.ListTroubles, "notices"),
    route("POST /api/v1/notices/acknowledge", notifications.AcknowledgeTroubles, "notices"),
    route("POST /api/v1/notices/test", notifications.SendTestNotices, "notices"),
    route("GET /api/v1/notices/rules", notifications.ShowRules, "notices"),
    route("PUT /api/v1/notices/contacts/{name:str}", notifications.SaveContact, "notices", sensitive=True,
          body=("urls", "mail", "telegram", "phone", "duty", "after", "least", "events", "kinds", "systems")),
    route("DELETE /api/v1/notices/contacts/{name:str}", notifications.RemoveContact, "notices"),
    route("POST /api/v1/notices/silences", notifications.BeginSilence, "notices", status=201,
          body=("minutes", "group", "system", "kind", "reason")),
    route("DELETE /api/v1/notices/silences/{place:int}", notifications.EndSilence, "notices"),
    # users and links
    route("GET /api/v1/users", users.ListUsers, "users"),
    route("GET /api/v1/reports", citizen.ListReports, "work", query={"state_": ReportState, "after": After}),
    route("GET /api/v1/pairs/{pair:int}/reports", citizen.ListRecordReports, "work", by_user=VALUES),
    route("POST /api/v1/pairs/{pair:int}/reports", citizen.FileReport, "work", body=("text",)),
    route("POST /api/v1/reports/{id_:int}/decide", citizen.DecideReport, "work", body=("confirmed", "reply")),
    route("POST /api/v1/links/upload", links.UploadConsents, "links", body=("name", "content")),
    route("GET /api/v1/links/upload", links.ShowUpload, "links", query={"after": After},
          by_user={"user": lambda user: user.name}),
    route("POST /api/v1/links/upload/decide", links.DecideUpload, "links", body=("id", "confirmed")),
    route("POST /api/v1/links/search", links.FindLinks, "links", body=("text",)),
    route("POST /api/v1/links/{id_:int}/confirm", links.ConfirmLink, "links"),
    route("POST /api/v1/links/{id_:int}/revoke", links.RevokeLink, "links"),
)  # fmt: skip
