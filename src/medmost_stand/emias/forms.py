"""The fields that EMIAS validates, under their EMIAS names. Other fields are stored without validation."""

from medmost_stand.data import formats
from medmost_stand.data.schema import Form, VisitFields, WireField

_SNILS = formats.pattern(r"\d{11}", "СНИЛС из 11 цифр")
_PHONE = formats.pattern(r"\+7\d{10}", "телефон вида +79102206415")
_STATUSES = ("BOOKED", "ARRIVED", "FULFILLED", "NOSHOW", "CANCELLED", "REJECTED")

_POLICIES = Form(
    "policies",
    (
        WireField("policyNumber", formats.POLICY, required=True),
        WireField("policyType", formats.codes("1", "2", "3"), required=True),
        WireField("lastName", formats.TEXT, required=True),
        WireField("firstName", formats.TEXT, required=True),
        WireField("secondName", formats.TEXT),
        WireField("birthDate", formats.ISO_DATE, required=True),
        WireField("sex", formats.codes("M", "F"), required=True),
        WireField("snils", _SNILS),
        WireField("phone", _PHONE),
        WireField("email", formats.EMAIL),
        WireField("insurer.code", formats.IDENTIFIER),
        WireField("insurer.name", formats.TEXT),
        WireField("validFrom", formats.ISO_DATE),
        WireField("validTo", formats.ISO_DATE),
        WireField("attachment.lpuOid", formats.OID),
        WireField("status", formats.codes("ACTIVE", "CLOSED"), required=True),
    ),
    key=("policyNumber",),
    unique=True,
)
_ORGANIZATIONS = Form(
    "organizations",
    (
        WireField("oid", formats.OID, required=True),
        WireField("nameFull", formats.TEXT, required=True),
        WireField("lpuShortName", formats.TEXT),
        WireField("parentOid", formats.OID),
        WireField("inn", formats.INN),
        WireField("ogrn", formats.OGRN),
        WireField("kpp", formats.KPP),
        WireField("latitude", formats.NUMBER),
        WireField("longitude", formats.NUMBER),
        WireField("deleteDate", formats.ISO_DATE_OR_TIME),
    ),
    key=("oid",),
    unique=True,
)
_SCHEDULES = Form(
    "schedules",
    (
        WireField("scheduleId", formats.IDENTIFIER, required=True),
        WireField("doctor.snils", _SNILS, required=True),
        WireField("doctor.lastName", formats.TEXT, required=True),
        WireField("doctor.firstName", formats.TEXT, required=True),
        WireField("doctor.secondName", formats.TEXT),
        WireField("arSpecialityId", formats.INTEGER),
        WireField("arSpecialityName", formats.TEXT),
        WireField("lpuOid", formats.OID, required=True, refers="organizations"),
        WireField("room.number", formats.IDENTIFIER),
        WireField("period.dateFrom", formats.ISO_DATE),
        WireField("period.dateTo", formats.ISO_DATE),
        WireField("selfBooking", formats.FLAG),
    ),
    key=("scheduleId",),
    unique=True,
)
_SLOTS = Form(
    "slots",
    (
        WireField("scheduleId", formats.IDENTIFIER, required=True, refers="schedules"),
        WireField("startTime", formats.ISO_TIME, required=True),
        WireField("endTime", formats.ISO_TIME),
        WireField("status", formats.codes("FREE", "BUSY", "CLOSED"), required=True),
        WireField("receptionType.code", formats.IDENTIFIER),
    ),
    key=("scheduleId", "startTime"),
    unique=True,
)
_VISITS = Form(
    "visits",
    (
        WireField("policyNumber", formats.POLICY, required=True, refers="policies"),
        WireField("lpuOid", formats.OID, required=True, refers="organizations"),
        WireField("doctor.snils", _SNILS, required=True),
        WireField("startTime", formats.ISO_TIME, required=True),
        WireField("endTime", formats.ISO_TIME),
        WireField("scheduleId", formats.IDENTIFIER),
        WireField("roomNumber", formats.IDENTIFIER),
        WireField("doctorFio", formats.TEXT),
        WireField("specialityName", formats.TEXT),
        WireField("status", formats.codes(*_STATUSES), required=True),
        WireField("cancelReason", formats.TEXT),
        WireField("comment", formats.TEXT),
        WireField("source", formats.codes("PORTAL", "REGISTRY", "DOCTOR")),
    ),
    key=("policyNumber", "lpuOid", "doctor.snils", "startTime"),
    unique=False,
)
_RESULTS = Form(
    "results",
    (
        WireField("documentId", formats.IDENTIFIER, required=True),
        WireField("policyNumber", formats.POLICY, required=True, refers="policies"),
        WireField("type", formats.codes("LAB", "DIAG"), required=True),
        WireField("title", formats.TEXT, required=True),
        WireField("serviceCode", formats.IDENTIFIER),
        WireField("status", formats.codes("FINAL", "PRELIMINARY", "CANCELLED"), required=True),
        WireField("collectedAt", formats.ISO_DATE_OR_TIME),
        WireField("issuedAt", formats.ISO_DATE_OR_TIME),
        WireField("lpuOid", formats.OID),
        WireField("observations", formats.ITEMS),
    ),
    key=("documentId",),
    unique=True,
)
_VACCINATIONS = Form(
    "vaccinations",
    (
        WireField("policyNumber", formats.POLICY, required=True, refers="policies"),
        WireField("infectionName", formats.TEXT, required=True),
        WireField("dateVaccination", formats.ISO_DATE, required=True),
        WireField("doseNumber", formats.IDENTIFIER, required=True),
        WireField("lpuOid", formats.OID),
    ),
    key=("policyNumber", "infectionName", "dateVaccination", "doseNumber"),
    unique=False,
)
_REQUESTS = Form(
    "requests",
    (
        WireField("orderId", formats.IDENTIFIER, required=True),
        WireField("serviceCode", formats.IDENTIFIER),
        WireField("policyNumber", formats.POLICY, required=True, refers="policies"),
        WireField("submittedAt", formats.ISO_TIME),
        WireField("statusId", formats.INTEGER, required=True),
        WireField("statusAt", formats.ISO_TIME),
        WireField("final", formats.FLAG),
        WireField("files", formats.ITEMS),
        WireField("history", formats.ITEMS),
    ),
    key=("orderId",),
    unique=True,
)

FORMS = {
    form.collection: form
    for form in (
        _POLICIES,
        _ORGANIZATIONS,
        _SCHEDULES,
        _SLOTS,
        _VISITS,
        _RESULTS,
        _VACCINATIONS,
        _REQUESTS,
    )
}

VISIT = VisitFields(
    status="status",
    booked="BOOKED",
    live=frozenset({"BOOKED", "ARRIVED"}),
    transitions={
        "BOOKED": frozenset({"ARRIVED", "FULFILLED", "NOSHOW", "CANCELLED", "REJECTED"}),
        "ARRIVED": frozenset({"FULFILLED", "NOSHOW"}),
        "FULFILLED": frozenset(),
        "NOSHOW": frozenset(),
        "CANCELLED": frozenset(),
        "REJECTED": frozenset(),
    },
    schedule="scheduleId",
    start="startTime",
    slot_schedule="scheduleId",
    slot_start="startTime",
    slot_status="status",
    free="FREE",
    busy="BUSY",
    cancelled="CANCELLED",
    rejected="REJECTED",
    cancel_reason="cancelReason",
    period_from="period.dateFrom",
    period_to="period.dateTo",
    keeps_grid=True,
)
