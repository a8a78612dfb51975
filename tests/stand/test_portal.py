"""Tests for the EMIAS patient APIs (JSON-RPC, REST and the health record), based on observed clients."""

from collections.abc import AsyncIterator
from datetime import UTC, date, datetime
from typing import Any
from urllib.parse import parse_qs, urlsplit

import pytest

from stand.harness import Body, Client, running_simulator

RPC = "/api/emc/appointment-eip/v1/"
REDIRECT_URI = "http://127.0.0.1:1/back"


class Portal:
    """A patient's client for the simulated EMIAS portal."""

    def __init__(self, client: Client, person: Body) -> None:
        self.client = client
        self.person = person
        self.patient = {"omsNumber": person["policy_number"], "birthDate": person["birth_date"]}
        self.token = ""

    async def rpc(self, method: str, **params: Any) -> Any:
        body = {
            "jsonrpc": "2.0",
            "id": "V1StGXR8_Z5jdHi6B-myT",
            "method": method,
            "params": {**self.patient, **params},
        }
        response = await self.client.call("POST", f"{RPC}?{method}", body, {})
        assert response.status == 200
        assert response.json["id"] == body["id"]
        return response.json

    async def rpc_result(self, method: str, **params: Any) -> Any:
        payload = await self.rpc(method, **params)
        assert "error" not in payload, payload
        return payload["result"]

    async def log_in(self, client: str = "emias.info.web") -> Body:
        params = {"client_id": client, "redirect_uri": REDIRECT_URI, "response_type": "code", "state": "s"}
        async with self.client.session.post(
            self.client.address + "/sps/oauth/ae",
            params=params,
            allow_redirects=False,
            data={"login": self.person["login"], "password": self.person["password"]},
        ) as response:
            assert response.status == 302
            code = parse_qs(urlsplit(response.headers["Location"]).query)["code"][0]
        tokens: Body = (
            await self.client.call(
                "POST", "/web-api/getTokens/", {"code": code, "redirectUrl": REDIRECT_URI}, {}
            )
        ).json
        self.token = tokens["access_token"]
        return tokens

    async def rest(self, version: int, method: str, **params: Any) -> tuple[int, Body]:
        path = f"/api-eip/v{version}/saOrchestrator/{method}"
        response = await self.client.call("POST", path, {**self.patient, **params}, {"EI-Token": self.token})
        return response.status, response.json

    async def find_free_slot(self) -> tuple[Body, Body]:
        """Return the resource IDs of a doctor who needs no referral, and that doctor's first free slot."""
        for specialty in await self.rpc_result("getSpecialitiesInfo"):
            if specialty.get("onlyByRefferal"):
                continue
            for doctor in await self.rpc_result("getDoctorsInfo", specialityId=specialty["code"]) or []:
                if doctor["complexResource"][0].get("room"):
                    resource = {
                        "availableResourceId": doctor["id"],
                        "complexResourceId": doctor["complexResource"][0]["id"],
                    }
                    days = await self.rpc_result("getAvailableResourceScheduleInfo", **resource)
                    return resource, days["scheduleOfDay"][0]["scheduleBySlot"][0]["slot"][0]
        raise AssertionError("nowhere is a free slot")


@pytest.fixture
async def portal() -> AsyncIterator[Portal]:
    async with running_simulator(world=None, people=40, seed=5, only="emias") as simulator:
        client = simulator["emias"]
        policies = {
            policy["policyNumber"]: policy
            for policy in (await client.call("GET", "/stand/export/policies")).lines
            if "policyNumber" in policy
        }
        visited = {
            visit.get("policyNumber")
            for visit in (await client.call("GET", "/stand/export/visits")).lines
            if visit.get("status") == "BOOKED"
        }
        citizens = client.simulator.servers["emias"].state.population.citizens
        person = next(
            citizen
            for citizen in citizens
            if citizen["policy_number"] not in visited
            and policies.get(citizen["policy_number"], {}).get("status") == "ACTIVE"
            and policies[citizen["policy_number"]]["birthDate"] == citizen["birth_date"]
            and citizen.get("password")
        )
        yield Portal(client, person)


async def test_patient_books_reschedules_and_cancels(portal: Portal) -> None:
    resource, slot = await portal.find_free_slot()
    booked = await portal.rpc_result("createAppointment", **resource, receptionTypeId="1863", **slot)
    assert len(str(booked["appointmentId"])) == 12
    [appointment] = await portal.rpc_result("getAppointmentReceptionsByPatient")
    assert appointment["id"] == booked["appointmentId"]
    assert appointment["startTime"] == slot["startTime"][:19]  # no time zone here, unlike in slots
    days = await portal.rpc_result("getAvailableResourceScheduleInfo", **resource)
    remaining = [
        free_slot
        for day in days["scheduleOfDay"]
        for room in day["scheduleBySlot"]
        for free_slot in room["slot"]
    ]
    assert slot not in remaining
    moved = await portal.rpc_result(
        "shiftAppointment", **resource, appointmentId=booked["appointmentId"], **remaining[0]
    )
    assert moved["appointmentId"] != booked["appointmentId"]
    assert (
        await portal.rpc_result("cancelAppointment", appointmentId=moved["appointmentId"])
        == "Запись отменена"
    )
    assert await portal.rpc_result("getAppointmentReceptionsByPatient") == []
    visits = (await portal.client.call("GET", "/stand/export/visits")).lines
    portal_visits = [
        visit
        for visit in visits
        if visit.get("policyNumber") == portal.patient["omsNumber"] and visit.get("source") == "PORTAL"
    ]
    assert [visit["status"] for visit in portal_visits if visit.get("movedFrom")] == ["CANCELLED"]


async def test_portal_errors_have_codes(portal: Portal) -> None:
    resource, slot = await portal.find_free_slot()
    await portal.rpc_result("createAppointment", **resource, receptionTypeId="1863", **slot)

    async def code(method: str, **params: Any) -> str:
        return str((await portal.rpc(method, **params))["error"]["data"]["code"])

    assert await code("createAppointment", **resource, **slot) == "SIM_ALREADY_BOOKED"
    assert await code("cancelAppointment", appointmentId=1) == "SIM_NOT_FOUND"
    assert await code("getDoctorsInfo", specialityId="нет") == "SIM_INVALID_FIELD"
    assert await code("getDoctorsInfo", referralId=1) == "SIM_NOT_FOUND"
    assert await code("getSpecialitiesInfo", birthDate="1900-01-01") == "SIM_PATIENT_NOT_FOUND"
    assert await code("getAvailableResourceScheduleInfo", availableResourceId="x") == "SIM_NOT_FOUND"
    assert await code("getNothing") == "SIM_NO_SUCH_METHOD"
    assert (
        await portal.rpc_result("getDoctorsInfo", specialityId="99999") == {}
    )  # an object, not an empty list


async def test_referral_allows_booking_without_self_booking(portal: Portal) -> None:
    resource, slot = await portal.find_free_slot()
    doctor = (await portal.rpc_result("getAvailableResourceScheduleInfo", **resource))["availableResource"]
    for schedule in (await portal.client.call("GET", "/stand/export/schedules")).lines:
        if schedule.get("arSpecialityId") == doctor["arSpecialityId"]:
            body = {
                name: value
                for name, value in schedule.items()
                if name not in ("id", "version", "updatedAt", "originId")
            }
            await portal.client.as_user("PUT", f"schedules/{schedule['id']}", {**body, "selfBooking": False})
    payload = await portal.rpc("createAppointment", **resource, **slot)
    assert payload["error"]["data"]["code"] == "SIM_REFERRAL_REQUIRED"
    referrals = {
        referral["toDoctor"]["specialityId"]: referral["id"]
        for referral in await portal.rpc_result("getReferralsInfo")
        if referral["type"] == "REF_TO_DOCTOR"
    }
    referral_id = referrals[doctor["arSpecialityId"]]
    assert doctor["id"] in {
        listed["id"] for listed in await portal.rpc_result("getDoctorsInfo", referralId=referral_id)
    }
    assert "appointmentId" in await portal.rpc_result(
        "createAppointment", **resource, **slot, referralId=referral_id
    )


async def test_specialty_has_one_code_and_one_name(portal: Portal) -> None:
    listed = await portal.rpc_result("getSpecialitiesInfo")
    assert len({entry["code"] for entry in listed}) == len({entry["name"] for entry in listed}) == len(listed)
    schedules = (await portal.client.call("GET", "/stand/export/schedules")).lines
    # Users enter different names for the same specialty.
    for schedule, name in zip(schedules, ("Терапевт", "Участковый врач"), strict=False):
        fields = {
            name: value for name, value in schedule.items() if name not in ("id", "version", "updatedAt")
        }
        body = {**fields, "arSpecialityId": 200, "arSpecialityName": name}
        assert (await portal.client.as_user("PUT", f"schedules/{schedule['id']}", body)).status == 200
    codes = [entry["code"] for entry in await portal.rpc_result("getSpecialitiesInfo")]
    assert codes.count("200") == 1
    doctors = await portal.rpc_result("getDoctorsInfo", specialityId="200")
    assert {"Терапевт", "Участковый врач"} <= {entry["arSpecialityName"] for entry in doctors}


async def test_data_set_has_referrals_to_doctors_and_to_tests(portal: Portal) -> None:
    referrals: list[Body] = []
    for policy in (await portal.client.call("GET", "/stand/export/policies")).lines:
        if policy.get("status") == "ACTIVE":
            portal.patient = {"omsNumber": policy["policyNumber"], "birthDate": policy["birthDate"]}
            for referral in await portal.rpc_result("getReferralsInfo"):
                doctors = await portal.rpc_result("getDoctorsInfo", referralId=referral["id"])
                assert bool(doctors) == (referral["type"] == "REF_TO_DOCTOR")
                referrals.append(referral)
    assert {referral["type"] for referral in referrals} == {"REF_TO_DOCTOR", "REF_TO_LDP"}
    for referral in referrals:
        assert date.fromisoformat(referral["startTime"]) < date.fromisoformat(
            referral["endTime"]
        )  # dates without a time
        target = referral["toDoctor"] if referral["type"] == "REF_TO_DOCTOR" else referral["toLdp"]
        names = (
            ("specialityId", "receptionTypeId")
            if "toDoctor" in referral
            else ("ldpTypeId", "countAssignmentProcedures")
        )
        assert all(isinstance(target[name], int) for name in names)


async def test_referral_counts_its_booked_visit(portal: Portal) -> None:
    resource, slot = await portal.find_free_slot()
    specialty = (await portal.rpc_result("getAvailableResourceScheduleInfo", **resource))[
        "availableResource"
    ]["arSpecialityId"]
    await portal.rpc_result("createAppointment", **resource, **slot)
    for referral in await portal.rpc_result("getReferralsInfo"):
        assert referral["countActiveAppointment"] == (
            referral.get("toDoctor", {}).get("specialityId") == specialty
        )


async def test_rest_api_requires_its_token(portal: Portal) -> None:
    status, payload = await portal.rest(7, "getSpecialitiesInfo")
    assert (status, payload["error"]["code"]) == (401, "SIM_TOKEN_EXPIRED")
    tokens = await portal.log_in()
    assert tokens["expires_in"] == 3600
    status, payload = await portal.rest(7, "getSpecialitiesInfo")
    assert status == 200
    codes = {
        specialty["specialityCode"] for group in payload["payload"] for specialty in group["specialities"]
    }
    assert "200" in codes  # the primary care doctor, whose code in schedules is 602
    portal.patient = {**portal.patient, "omsNumber": "0" * 16}
    assert (await portal.rest(7, "getSpecialitiesInfo"))[1]["error"]["code"] == "SIM_POLICY_FOREIGN"


async def test_rest_api_books_the_same_visits(portal: Portal) -> None:
    await portal.log_in()
    resource, slot = await portal.find_free_slot()
    distant = {"period": {"dateFrom": "2099-01-01", "dateTo": "2099-01-07"}}
    assert (await portal.rest(4, "getAvailableResourceScheduleInfo", **resource, **distant))[1]["error"][
        "code"
    ] == "SA_REFERRAL_FOR_FUTURE"
    status, payload = await portal.rest(4, "createAppointment", **resource, **slot)
    assert status == 200
    [appointment] = await portal.rpc_result("getAppointmentReceptionsByPatient")
    assert appointment["id"] == payload["payload"]["appointmentId"]
    status, listed = await portal.rest(10, "getAppointmentReceptionsByPatient")
    assert [entry["id"] for entry in listed["payload"]["appointment"]] == [appointment["id"]]


async def test_slot_is_matched_in_any_time_zone(portal: Portal) -> None:
    """Support clients that parse times and send them back in their local time zone."""
    resource, slot = await portal.find_free_slot()
    in_utc = {name: datetime.fromisoformat(at).astimezone(UTC).isoformat() for name, at in slot.items()}
    assert in_utc["startTime"][:16] != slot["startTime"][:16]
    await portal.rpc_result("createAppointment", **resource, **in_utc)
    [appointment] = await portal.rpc_result("getAppointmentReceptionsByPatient")
    assert appointment["startTime"] == slot["startTime"][:19]


async def test_reset_invalidates_old_passwords_and_tokens(portal: Portal) -> None:
    """Prevent access to another citizen's account, because every data set uses the same logins."""
    client = portal.client
    previous = portal.person
    tokens = await portal.log_in()
    assert (await client.call("POST", "/stand/reset", {"people": 60, "seed": 77}, {})).status == 200
    assert (await portal.rest(7, "getSpecialitiesInfo"))[0] == 401
    renewed = await client.call(
        "POST", "/web-api/refreshTokens/", {"refreshToken": tokens["refresh_token"]}, {}
    )
    assert renewed.json == {"error": "invalid_grant"}
    data = {"login": previous["login"], "password": previous["password"]}
    params = {"client_id": "emias.info.web", "redirect_uri": REDIRECT_URI}
    async with client.session.post(client.address + "/sps/oauth/ae", params=params, data=data) as response:
        assert response.status == 401
    citizen = client.simulator.servers["emias"].state.population.by_login(previous["login"])
    assert citizen is not None
    new_portal = Portal(client, citizen)
    await new_portal.log_in()
    assert (await new_portal.rest(7, "getSpecialitiesInfo"))[0] == 200


async def test_parent_has_access_to_a_child() -> None:
    async with running_simulator(world=None, people=100, seed=5, only="emias") as simulator:
        client = simulator["emias"]
        citizens = client.simulator.servers["emias"].state.population.citizens
        child = next(citizen for citizen in citizens if citizen["parent_oid"])
        parent = next(citizen for citizen in citizens if citizen["oid"] == child["parent_oid"])
        portal = Portal(client, parent)
        await portal.log_in()
        request = {"jsonrpc": "2.0", "id": "1", "method": "oms_list", "params": {}}
        bearer = {"Authorization": f"Bearer {portal.token}"}
        listed = (await client.call("POST", "/api/vault/v3/", request, bearer)).json["result"]
        permissions = {policy["omsNumber"]: policy["permissionType"] for policy in listed}
        assert (permissions[parent["policy_number"]], permissions[child["policy_number"]]) == ("OWN", "CHILD")
        portal.patient = {"omsNumber": child["policy_number"], "birthDate": child["birth_date"]}
        assert (await portal.rest(10, "getAppointmentReceptionsByPatient"))[0] == 200


@pytest.mark.parametrize("path", ["/api/emc/appointment-eip/v1", "/api/new/eip5orch", "/api/new/eip2/"])
async def test_every_rpc_path_is_served(portal: Portal, path: str) -> None:
    for method in ("digitalPrescription", "getAssignmentsInfo"):
        body = {"jsonrpc": "2.0", "id": "", "method": method, "params": portal.patient}
        assert (await portal.client.call("POST", f"{path}?{method}", body, {})).json["result"] == []
    request = {"jsonrpc": "2.0", "id": "7", "method": "list_notify", "params": {}}
    payload = await portal.client.call("POST", "/api/notify/v1/?list_notify", request, {})
    assert payload.json == {"jsonrpc": "2.0", "id": "7", "result": []}


async def test_refresh_token_is_valid_only_once(portal: Portal) -> None:
    tokens = await portal.log_in()
    body = {"refreshToken": tokens["refresh_token"]}
    assert (await portal.client.call("POST", "/web-api/refreshTokens/", body, {})).status == 200
    reused = await portal.client.call("POST", "/web-api/refreshTokens/", body, {})
    assert (reused.status, reused.json) == (400, {"error": "invalid_grant"})
    bearer = {"Authorization": f"Bearer {portal.token}"}
    request = {"jsonrpc": "2.0", "id": "1", "method": "oms_list", "params": {}}
    [policy] = (await portal.client.call("POST", "/api/vault/v3/", request, bearer)).json["result"]
    assert policy["omsNumber"] == portal.patient["omsNumber"]
    # A patient's token is not valid for the exchange API.
    assert (await portal.client.call("GET", "/api/v1/policies", None, bearer)).status == 401


async def test_who_am_i_returns_the_current_user(portal: Portal) -> None:
    await portal.log_in()
    names = {name: portal.person[name] for name in ("first_name", "last_name", "patronymic")}
    for body, header in (({"accessToken": ""}, portal.token), ({"accessToken": portal.token}, None)):
        headers = {} if header is None else {"ei-token": header}
        profile = (await portal.client.call("POST", "/web-api/whoAmI/", body, headers)).json
        assert [profile["FirstName"], profile["LastName"], profile.get("middle_name")] == list(names.values())
        assert profile["gender"] == {"M": "male", "F": "female"}[portal.person["sex"]]
        portal.token = profile["access_token"]
        assert (await portal.rest(7, "getSpecialitiesInfo"))[0] == 200
    assert (await portal.client.call("POST", "/web-api/whoAmI/", {}, {"ei-token": "x"})).json[
        "error"
    ] == "invalid_grant"


async def test_patient_reads_the_health_record(portal: Portal) -> None:
    tokens = await portal.log_in("lk.emias.mos.ru")
    assert tokens["expires_in"] == 300
    jwt = {"X-Access-JWT": tokens["access_token"]}
    ehr = (await portal.client.call("GET", "/api/1/profile", None, jwt)).json["ehrId"]
    sections: dict[str, Body] = {}
    for path in ("analyzes", "research", "inspections", "epicrisis"):
        response = await portal.client.call(
            "GET", f"/api/1/documents/{path}", None, jwt, ehrId=ehr, shortDateFilter="all_time"
        )
        assert response.status == 200
        sections[path] = response.json
    exported = (await portal.client.call("GET", "/stand/export/results")).lines
    document_ids = {
        document["documentId"]
        for document in exported
        if document.get("policyNumber") == portal.patient["omsNumber"]
    }
    assert {
        document["documentId"]
        for path in ("analyzes", "research")
        for document in sections[path]["documents"]
    } == document_ids
    for document_id in document_ids:
        first, second = [
            (
                await portal.client.call(
                    "GET", "/api/2/document", None, jwt, ehrId=ehr, documentId=document_id
                )
            ).json
            for _ in range(2)
        ]
        assert "documentHtml" not in first  # observed behavior; clients retry
        assert "<h1>" in second["documentHtml"]
    assert (await portal.client.call("GET", "/api/3/vaccinations", None, jwt, ehrId="another")).status == 403
    diaries = await portal.client.call("POST", "/api/1/diaries/get-list", {"pageNumber": 1}, jwt)
    assert diaries.json["pageTotal"] == 0


async def test_health_record_counts_its_sections_and_supports_logout(portal: Portal) -> None:
    call = portal.client.call
    tokens = await portal.log_in("lk.emias.mos.ru")
    jwt = {"X-Access-JWT": tokens["access_token"]}
    ehr = (await call("GET", "/api/1/profile", None, jwt)).json["ehrId"]
    for type_, path, name in (
        ("ANALYZES", "/api/1/documents/analyzes", "documents"),
        ("INSPECTIONS_WITH_PROACTIVE_CALLS", "/api/4/documents/inspections", "documents"),
        ("VACCINATIONS", "/api/3/vaccinations", "doneList"),
    ):
        listed = (await call("GET", path, None, jwt, ehrId=ehr)).json
        payload = (await call("GET", "/api/1/documents/sections", None, jwt, ehrId=ehr, type=type_)).json
        assert (
            payload["documentsCount"] == listed["count"] == len(listed[name]) + len(listed.get("tubList", []))
        )
        assert bool(payload["lastActivity"]) is bool(payload["documentsCount"])
    assert (await call("POST", "/api/auth/1/logout", {}, jwt)).json == {}
    renewed = await call("POST", "/api/auth/1/refresh", {"refresh_token": tokens["refresh_token"]}, {})
    assert (renewed.status, renewed.json["code"], renewed.json["title"]) == (400, "AuthTokenInvalid", None)


async def test_health_record_errors_match_the_observed_ones(portal: Portal) -> None:
    call = portal.client.call
    missing = await call("GET", "/api/1/profile", None, {})
    assert (missing.status, missing.json) == (
        401,
        {
            "code": "Unauthorized",
            "title": None,
            "message": "X-Access-JWT header is not found",
            "payload": None,
        },
    )
    assert (await call("GET", "/api/1/profile", None, {"X-Access-JWT": "x"})).json[
        "code"
    ] == "AccessTokenExpired"
    jwt = {"X-Access-JWT": (await portal.log_in("lk.emias.mos.ru"))["access_token"]}
    ehr = (await call("POST", "/api/1/get-profile", {"permissionTypes": ["PERSONAL"]}, jwt)).json["profile"][
        "profileId"
    ]
    for path in ("/api/4/documents/inspections", "/api/1/documents/analyzes", "/api/2/receipt"):
        for period, status in (
            ("half_year", 200),
            ("year", 200),
            ("all_time", 200),
            ("month", 400),
            ("6m", 400),
        ):
            response = await call("GET", path, None, jwt, ehrId=ehr, shortDateFilter=period)
            assert response.status == status
            assert status == 200 or response.json["code"] == "ValidationError"


async def test_health_record_lists_children_and_their_visits() -> None:
    async with running_simulator(world=None, people=100, seed=5, only="emias") as simulator:
        client = simulator["emias"]
        citizens = client.simulator.servers["emias"].state.population.citizens
        visited = {
            visit["policyNumber"]
            for visit in (await client.call("GET", "/stand/export/visits")).lines
            if visit.get("status") == "FULFILLED"
        }
        child = next(
            citizen for citizen in citizens if citizen["parent_oid"] and citizen["policy_number"] in visited
        )
        portal = Portal(
            client, next(citizen for citizen in citizens if citizen["oid"] == child["parent_oid"])
        )
        jwt = {"X-Access-JWT": (await portal.log_in("lk.emias.mos.ru"))["access_token"]}
        profile = (await client.call("POST", "/api/1/get-profile", {}, jwt)).json
        assert (profile["profile"]["lastName"], profile["profile"]["policyNum"]) == (
            portal.person["last_name"],
            portal.person["policy_number"],
        )
        [card] = [
            relative["profileId"]
            for relative in profile["relatives"]
            if relative["policyNum"] == child["policy_number"]
        ]
        listed = await client.call("GET", "/api/4/documents/inspections", None, jwt, ehrId=card)
        assert listed.json["count"] == len(listed.json["documents"]) > 0
        for entry in listed.json["documents"]:
            query = {"ehrId": card, "documentId": entry["document"]["documentId"], "extendedScansType": "YES"}
            assert (
                "<h1>"
                in (await client.call("GET", "/api/3/document", None, jwt, **query)).json["documentHtml"]
            )


async def test_slot_is_reserved_then_confirmed(portal: Portal) -> None:
    """Follow the booking flow used since 2026, which requires the patient's complaints."""
    jwt = {"X-Access-JWT": (await portal.log_in("lk.emias.mos.ru"))["access_token"]}
    ehr = (await portal.client.call("POST", "/api/1/get-profile", {}, jwt)).json["profile"]["profileId"]

    async def post(path: str, **body: Any) -> tuple[int, Any]:
        response = await portal.client.call("POST", path, {"ehrId": ehr, **body}, jwt)
        return response.status, response.json

    base = "/api/1/self-appointment"
    resource, _ = await portal.find_free_slot()
    doctor = (await portal.rpc_result("getAvailableResourceScheduleInfo", **resource))["availableResource"]
    specialty = {"specialityId": doctor["arSpecialityId"]}

    async def offered() -> dict[int, list[str]]:
        _, resources = await post(
            "/api/2/self-appointment/available-resources", withSchedule=True, **specialty
        )
        return {
            entry["id"]: [
                slot["startTime"]
                for day in entry["schedule"]
                for group in day["complexResourceSchedule"]
                for slot in group["slots"]
            ]
            for entry in resources["data"]["availableResources"]
        }

    start = (await offered())[doctor["id"]][0]
    slot = {"availableResourceId": doctor["id"], "startTime": start}
    status, reserved = await post("/api/2/self-appointment/reservation", **slot)
    assert status == 200
    assert start not in (await offered()).get(doctor["id"], [])
    assert (await post("/api/2/self-appointment/reservation", **slot))[1]["code"] == "SIM_SLOT_TAKEN"
    status, rejected = await post(f"{base}/reservation-confirm", **reserved)
    assert (status, rejected["code"]) == (422, "NoComplaint")
    _, dialog = await post("/api/1/interview/create-dialog", **specialty)
    survey = [{"tagCode": 3, "tagTitle": "Головокружение"}]
    empty = await post(
        f"{base}/interview/save-answers", hash=dialog["code"], complaintsJson={"tagSurvey": []}
    )
    assert empty[1]["code"] == "ValidationError"
    saved = await post(
        f"{base}/interview/save-answers", hash=dialog["code"], complaintsJson={"tagSurvey": survey}
    )
    assert saved[0] == 200
    status, booked = await post(f"{base}/reservation-confirm", **reserved)
    assert status == 200
    assert (await post(f"{base}/reservation-confirm", **reserved))[0] == 404
    listed = await portal.client.call("GET", f"{base}/appointments", None, jwt, ehrId=ehr)
    assert [entry["id"] for entry in listed.json["appointments"]] == [booked["appointmentId"]]
    assert await post(f"{base}/cancel", appointmentId=booked["appointmentId"]) == (200, {})
    _, reserved = await post("/api/2/self-appointment/reservation", **slot)
    assert (await post(f"{base}/reservation-cancel", **reserved))[0] == 200
    assert start in (await offered())[doctor["id"]]
    for path, name in (("lpu", "lpus"), ("specialities", "specialities"), ("referrals", "referrals")):
        assert name in (await portal.client.call("GET", f"{base}/{path}", None, jwt, ehrId=ehr)).json
    assert (await post(f"{base}/purposes"))[1]["categories"][0]["purposes"]


async def test_legacy_client_gets_an_anonymous_token(portal: Portal) -> None:
    page = (await portal.client.call("GET", "/", None, {})).raw.decode()
    assert 'name="csrf-token-value"' in page
    request = {"jsonrpc": "2.0", "id": "", "method": "create_anonymous_jwt", "params": {}}
    payload = (await portal.client.call("POST", "/api/passport/v2/?create_anonymous_jwt", request, {})).json
    assert payload["result"].count(".") == 2
