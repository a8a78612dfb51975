"""Tests for the ФЕРЗЛ client: requests match the official schema, and every response is handled."""

from typing import Any

import pytest
from lxml import etree

from medmost.domain.errors import Fatal, Refused, Transient
from medmost.domain.patients.insurance import RegisteredPerson
from medmost.features.federal.insurance.client import DeferredResponse, FerzlClient
from medmost.systems.http.transport import HttpRequest, HttpResponse, NoResponse
from medmost.systems.settings import FerzlSettings
from medmost.systems.soap.envelope import Templates, build_envelope
from support.fakes.ferzl import FOLDER, MISSING, async_schema_errors, body_of, person, schema_errors

SETTINGS = FerzlSettings(url="https://register.example/ws", token="t-1")
TYPES = "http://ffoms.ru/types"
NUMBER = "7756410834123459"
CLINIC = "1.2.643.5.1.13.13.12.2.77.10425"
official = pytest.mark.skipif(not FOLDER.is_dir(), reason=MISSING)


def response(content: str, request: str = "q-1", types: str = TYPES) -> bytes:
    return build_envelope(
        f'<m:getPersonDataResponse xmlns:m="{types}/mpiPersonInfoSchema" xmlns:c="{types}/commonTypes">'
        f"<c:externalRequestId>{request}</c:externalRequestId>{content}</m:getPersonDataResponse>"
    )


def policy(number: str, status: str) -> str:
    return (
        f"<m:policyItems><c:enp>{number}</c:enp><c:pcyDateB>2020-01-01</c:pcyDateB><c:pcyType>3</c:pcyType>"
        f"<c:pcyStatus>{status}</c:pcyStatus><c:okato>45000</c:okato><c:dsource>45000</c:dsource>"
        "<c:dsourceType>ТФОМС</c:dsourceType><c:insurfName>Образец-Мед</c:insurfName>"
        "<c:insurfOgrn>1027700132195</c:insurfOgrn><c:insurfCode>77999</c:insurfCode></m:policyItems>"
    )


def attachment(clinic: str, status: str = "ДПП", branch: str = "") -> str:
    branch_element = f"<c:moFId>{branch}</c:moFId>" if branch else ""
    return (
        "<m:attachItems><c:areaType>1</c:areaType><c:attachMethod>2</c:attachMethod>"
        f"<c:dateAttachB>2021-02-01</c:dateAttachB><c:moId>{clinic}</c:moId><c:moCode>770999</c:moCode>{branch_element}"
        "<c:dsource>45000</c:dsource><c:dsourceType>ТФОМС</c:dsourceType><c:moOkato>45000</c:moOkato>"
        f"<c:attachStatus>{status}</c:attachStatus></m:attachItems>"
    )


def person_data(policies: str, clinics: str = "") -> str:
    attach = f"<m:attach>{clinics}</m:attach>" if clinics else ""
    return f"<m:pd><m:oip>100000000042</m:oip><m:policy>{policies}</m:policy>{attach}</m:pd>"


class FakeTransport:
    """A transport that records requests and returns the same response, or raises the same error."""

    def __init__(self, result: bytes | Exception, status: int = 200) -> None:
        self.result = result
        self.status = status
        self.sent: list[HttpRequest] = []

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        self.sent.append(request)
        if isinstance(self.result, Exception):
            raise self.result
        return HttpResponse(self.status, {}, self.result)

    async def close(self) -> None:
        """Do nothing, because there is no connection to close."""


def make_client(
    result: bytes | Exception, status: int = 200, **settings: Any
) -> tuple[FerzlClient, FakeTransport]:
    transport = FakeTransport(result, status)
    ferzl_settings = FerzlSettings(**{"url": SETTINGS.url, "token": SETTINGS.token, **settings})
    return FerzlClient(ferzl_settings, transport, Templates()), transport


@official
async def test_requests_match_the_official_schema() -> None:
    register, transport = make_client(response(""))
    await register.query_policy(NUMBER, "q-1")
    await register.probe("q-1")
    await register.fetch("op-1", "q-1")
    query, probe, fetch = (body_of(request.body) for request in transport.sent)
    assert schema_errors(query) == schema_errors(probe) == async_schema_errors(fetch) == []


async def test_policy_number_is_the_only_personal_data_sent() -> None:
    register, transport = make_client(response(""))
    await register.query_policy(NUMBER, "q-1")
    sent = body_of(transport.sent[0].body)
    assert [text.strip() for text in sent.itertext() if text.strip()] == [
        "q-1",
        NUMBER,
        "Person OmsPolicy Attach",
    ]
    assert transport.sent[0].headers["X-Auth-Token"] == "t-1"
    assert transport.sent[0].headers["SOAPAction"] == '"http://ffoms.ru/services/tfoms/getPersonData"'


@official
def test_sample_responses_match_the_official_schema() -> None:
    complete = person_data(policy(NUMBER, "Действующий"), attachment(CLINIC, branch="1.2.3"))
    error = "<c:errors><c:errorItem><c:code>1</c:code><c:message>Нет</c:message></c:errorItem></c:errors>"
    for content in (complete, "", error):
        assert schema_errors(body_of(response(content))) == []


@pytest.mark.parametrize(
    ("content", "read"),
    [
        (person_data(policy(NUMBER, "Действующий")), person((NUMBER, True))),
        (person_data(policy(NUMBER, "ВРЕМЕННЫЙ")), person((NUMBER, True))),
        (person_data(policy(NUMBER, "Не подтверждённый")), person((NUMBER, False))),
        (person_data(policy(NUMBER, "Приостановленный")), person((NUMBER, False))),
        (person_data(policy(NUMBER, "Новое слово")), person((NUMBER, None))),
        (
            person_data(
                policy(NUMBER, "Действующий"), attachment(CLINIC, branch="1.2.3") + attachment("1.2.4", "НАП")
            ),
            person((NUMBER, True), clinics=(CLINIC, "1.2.3")),
        ),
        (person_data(""), RegisteredPerson()),
        ("", RegisteredPerson()),
        ("<c:opToken>op-1</c:opToken>", DeferredResponse("op-1")),
        ("<c:opToken>op-1</c:opToken><c:processingStatus>готов</c:processingStatus>", RegisteredPerson()),
    ],
)
async def test_responses_are_parsed(content: str, read: object) -> None:
    register, _ = make_client(response(content))
    assert await register.query_policy(NUMBER, "q-1") == read


async def test_pending_response_keeps_its_token() -> None:
    register, _ = make_client(response("<c:processingStatus>в обработке</c:processingStatus>"))
    assert await register.fetch("op-1", "q-1") == DeferredResponse("op-1")


async def test_namespace_can_include_a_release_number() -> None:
    types = f"{TYPES}/4.5"
    register, transport = make_client(
        response(person_data(policy(NUMBER, "Действующий")), types=types), namespace=types
    )
    assert await register.query_policy(NUMBER, "q-1") == person((NUMBER, True))
    assert etree.QName(body_of(transport.sent[0].body)).namespace == f"{types}/mpiPersonInfoSchema"


@pytest.mark.parametrize(
    ("outcome", "status", "error", "code"),
    [
        (NoResponse("TimeoutError", arrived=True), 200, Transient, "MM-FERZL-DOWN"),
        (b"<!DOCTYPE html><title>Works</title>", 200, Transient, "MM-FERZL-ANSWER"),
        (b"", 502, Transient, "MM-FERZL-ANSWER"),
        (b"", 401, Fatal, "MM-FERZL-TOKEN"),
        (
            response(person_data(policy(NUMBER, "Действующий")), request="q-2"),
            200,
            Transient,
            "MM-FERZL-ANSWER",
        ),
        (
            response(
                "<c:errors><c:errorItem><c:code>7</c:code><c:message>x</c:message></c:errorItem></c:errors>"
            ),
            200,
            Refused,
            "MM-FERZL-REFUSED",
        ),
        (
            build_envelope("<s:Fault><faultcode>s:Server</faultcode><faultstring>x</faultstring></s:Fault>"),
            500,
            Transient,
            "MM-FERZL-DOWN",
        ),
        (
            build_envelope("<s:Fault><faultcode>s:Client</faultcode></s:Fault>"),
            500,
            Refused,
            "MM-FERZL-REFUSED",
        ),
    ],
    ids=("silent", "html", "gateway", "token", "another question's", "refused", "fault", "client"),
)
async def test_failed_request_raises_a_specific_error(
    outcome: Any, status: int, error: type, code: str
) -> None:
    register, _ = make_client(outcome, status)
    with pytest.raises(error) as raised:
        await register.query_policy(NUMBER, "q-1")
    assert raised.value.code == code
    assert NUMBER not in str(raised.value)


@pytest.mark.parametrize("death", ["", "<m:deathDate>2026-11-01</m:deathDate>"])
async def test_a_date_of_death_is_recognized(death: str) -> None:
    items = f"<m:person><m:personItems><m:surname>Ольхова</m:surname>{death}</m:personItems></m:person>"
    register, _ = make_client(response(person_data("").replace("<m:policy>", f"{items}<m:policy>")))
    assert await register.query_policy(NUMBER, "q-1") == RegisteredPerson(deceased=bool(death))
