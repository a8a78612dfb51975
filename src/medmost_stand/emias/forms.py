"""The fields that EMIAS validates, under their EMIAS names. Other fields are stored without validation."""

from __future__ import annotations

from medmost_stand.data import formats
from medmost_stand.data.schema import Field, Form, VisitWords

_SNILS = formats.pattern(r"\d{11}", "СНИЛС из 11 цифр")
_PHONE = formats.pattern(r"\+7\d{10}", "телефон вида +79102206415")
_STATUSES = ("BOOKED", "ARRIVED", "FULFILLED", "NOSHOW", "CANCELLED", "REJECTED")

_POLICIES = Form(
    "policies",
    (
        Field("policyNumber", formats.POLICY, required=True),
        Field("policyType", formats.codes("1", "2", "3"), required=True),
        Field("lastName", formats.TEXT, required=True),
        Field("firstName", formats.TEXT, required=True),
        Field("secondName", formats.TEXT),
        Field("birthDate", formats.ISO_DATE, required=True),
        Field("sex", formats.codes("M", "F"), required=True),
        Field("snils", _SNILS),
        Field("phone", _PHONE),
        Field("email", formats.EMAIL),
        Field("insurer.code", formats.IDENTIFIER),
        Field("insurer.name", formats.TEXT),
        Field("validFrom", formats.ISO_DATE),
        Field("validTo", formats.ISO_DATE),
        Field("attachment.lpuOid", formats.OID),
        Field("status", formats.codes("ACTIVE", "CLOSED"), required=True),
    ),
    key=("policyNumber",),
    unique=True,
)
_ORGANIZATIONS = Form(
    "organizations",
    (
        Field("oid", formats.OID, required=True),
        Field("nameFull", formats.TEXT, required=True),
        Field("lpuShortName", formats.TEXT),
        Field("parentOid", formats.OID),
        Field("inn", formats.INN),
        Field("ogrn", formats.OGRN),
        Field("kpp", formats.KPP),
        Field("latitude", formats.NUMBER),
        Field("longitude", formats.NUMBER),
        Field("deleteDate", formats.ISO_DATE_OR_TIME),
    ),
    key=("oid",),
    unique=True,
)
_SCHEDULES = Form(
    "schedules",
    (
        Field("scheduleId", formats.IDENTIFIER, required=True),
        Field("doctor.snils", _SNILS, required=True),
        Field("doctor.lastName", formats.TEXT, required=True),
        Field("doctor.firstName", formats.TEXT, required=True),
        Field("doctor.secondName", formats.TEXT),
        Field("arSpecialityId", formats.INTEGER),
        Field("arSpecialityName", formats.TEXT),
        Field("lpuOid", formats.OID, required=True, refers="organizations"),
        Field("room.number", formats.IDENTIFIER),
        Field("period.dateFrom", formats.ISO_DATE),
        Field("period.dateTo", formats.ISO_DATE),
        Field("selfBooking", formats.FLAG),
    ),
    key=("scheduleId",),
    unique=True,
)
_SLOTS = Form(
    "slots",
    (
        Field("scheduleId", formats.IDENTIFIER, required=True, refers="schedules"),
        Field("startTime", formats.ISO_TIME, required=True),
        Field("endTime", formats.ISO_TIME),
        Field("status", formats.codes("FREE", "BUSY", "CLOSED"), required=True),
        Field("receptionType.code", formats.IDENTIFIER),
    ),
    key=("scheduleId", "startTime"),
    unique=True,
)
_VISITS = Form(
    "visits",
    (
        Field("policyNumber", formats.POLICY, required=True, refers="policies"),
        Field("lpuOid", formats.OID, required=True, refers="organizations"),
        Field("doctor.snils", _SNILS, required=True),
        Field("startTime", formats.ISO_TIME, required=True),
        Field("endTime", formats.ISO_TIME),
        Field("scheduleId", formats.IDENTIFIER),
        Field("roomNumber", formats.IDENTIFIER),
        Field("doctorFio", formats.TEXT),
        Field("specialityName", formats.TEXT),
        Field("status", formats.codes(*_STATUSES), required=True),
        Field("cancelReason", formats.TEXT),
        Field("comment", formats.TEXT),
        Field("source", formats.codes("PORTAL", "REGISTRY", "DOCTOR")),
    ),
    key=("policyNumber", "lpuOid", "doctor.snils", "startTime"),
    unique=False,
)
_RESULTS = Form(
    "results",
    (
        Field("documentId", formats.IDENTIFIER, required=True),
        Field("policyNumber", formats.POLICY, required=True, refers="policies"),
        Field("type", formats.codes("LAB", "DIAG"), required=True),
        Field("title", formats.TEXT, required=True),
        Field("serviceCode", formats.IDENTIFIER),
        Field("status", formats.codes("FINAL", "PRELIMINARY", "CANCELLED"), required=True),
        Field("collectedAt", formats.ISO_DATE_OR_TIME),
        Field("issuedAt", formats.ISO_DATE_OR_TIME),
        Field("lpuOid", formats.OID),
        Field("observations", formats.ITEMS),
    ),
    key=("documentId",),
    unique=True,
)
_VACCINATIONS = Form(
    "vaccinations",
    (
        Field("policyNumber", formats.POLICY, required=True, refers="policies"),
        Field("infectionName", formats.TEXT, required=True),
        Field("dateVaccination", formats.ISO_DATE, required=True),
        Field("doseNumber", formats.IDENTIFIER, required=True),
        Field("lpuOid", formats.OID),
    ),
    key=("policyNumber", "infectionName", "dateVaccination", "doseNumber"),
    unique=False,
)
_REQUESTS = Form(
    "requests",
    (
        Field("orderId", formats.IDENTIFIER, required=True),
        Field("serviceCode", formats.IDENTIFIER),
        Field("policyNumber", formats.POLICY, required=True, refers="policies"),
        Field("submittedAt", formats.ISO_TIME),
        Field("statusId", formats.INTEGER, required=True),
        Field("statusAt", formats.ISO_TIME),
        Field("final", formats.FLAG),
        Field("files", formats.ITEMS),
        Field("history", formats.ITEMS),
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

VISIT = VisitWords(
    status="status",
    booked="BOOKED",
    live=frozenset({"BOOKED", "ARRIVED"}),
    onward={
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
