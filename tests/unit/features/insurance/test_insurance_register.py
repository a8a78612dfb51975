"""What medmost asks ФЕРЗЛ fits the official schema, and what it says is read whatever comes."""

from __future__ import annotations

from typing import Any

import pytest
from lxml import etree

from medmost.domain.errors import Fatal, Refused, Transient
from medmost.domain.insurance import RegisteredPerson
from medmost.features.insurance.client import InsuranceRegister, Later
from medmost.systems.http.transport import HttpRequest, HttpResponse, NoAnswer
from medmost.systems.settings import FerzlSettings
from medmost.systems.soap.envelope import Templates, enveloped
from support.fakes.ferzl import FOLDER, MISSING, body_of, later_misfits, misfits, person

SETTINGS = FerzlSettings(url="https://register.example/ws", token="t-1")
TYPES = "http://ffoms.ru/types"
NUMBER, CLINIC = "7756410834123459", "1.2.643.5.1.13.13.12.2.77.10425"
official = pytest.mark.skipif(not FOLDER.is_dir(), reason=MISSING)


def answer(content: str, request: str = "q-1", types: str = TYPES) -> bytes:
    return enveloped(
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


def attached(clinic: str, status: str = "ДПП", branch: str = "") -> str:
    place = f"<c:moFId>{branch}</c:moFId>" if branch else ""
    return (
        "<m:attachItems><c:areaType>1</c:areaType><c:attachMethod>2</c:attachMethod>"
        f"<c:dateAttachB>2021-02-01</c:dateAttachB><c:moId>{clinic}</c:moId><c:moCode>770999</c:moCode>{place}"
        "<c:dsource>45000</c:dsource><c:dsourceType>ТФОМС</c:dsourceType><c:moOkato>45000</c:moOkato>"
        f"<c:attachStatus>{status}</c:attachStatus></m:attachItems>"
    )


def shown(policies: str, clinics: str = "") -> str:
    attach = f"<m:attach>{clinics}</m:attach>" if clinics else ""
    return f"<m:pd><m:oip>100000000042</m:oip><m:policy>{policies}</m:policy>{attach}</m:pd>"


class Line:
    """Answers every call with the same, and keeps what was sent."""

    def __init__(self, given: bytes | Exception, status: int = 200) -> None:
        self.given, self.status = given, status
        self.sent: list[HttpRequest] = []

    async def __call__(self, request: HttpRequest) -> HttpResponse:
        self.sent.append(request)
        if isinstance(self.given, Exception):
            raise self.given
        return HttpResponse(self.status, {}, self.given)

    async def close(self) -> None:
        """Nothing is open."""


def asking(given: bytes | Exception, status: int = 200, **settings: Any) -> tuple[InsuranceRegister, Line]:
    line = Line(given, status)
    whole = FerzlSettings(**{"url": SETTINGS.url, "token": SETTINGS.token, **settings})
    return InsuranceRegister(whole, line, Templates()), line


@official
async def test_questions_fit_the_official_schema() -> None:
    register, line = asking(answer(""))
    await register.ask(NUMBER, "q-1")
    await register.probe("q-1")
    await register.fetch("op-1", "q-1")
    asked, probed, fetched = (body_of(request.body) for request in line.sent)
    assert misfits(asked) == misfits(probed) == later_misfits(fetched) == []


async def test_nothing_of_a_person_is_sent_but_the_number() -> None:
    register, line = asking(answer(""))
    await register.ask(NUMBER, "q-1")
    sent = body_of(line.sent[0].body)
    assert [one.strip() for one in sent.itertext() if one.strip()] == ["q-1", NUMBER, "OmsPolicy Attach"]
    assert line.sent[0].headers["X-Auth-Token"] == "t-1"
    assert line.sent[0].headers["SOAPAction"] == '"http://ffoms.ru/services/tfoms/getPersonData"'


@official
def test_the_answers_of_these_tests_fit_the_official_schema() -> None:
    whole = shown(policy(NUMBER, "Действующий"), attached(CLINIC, branch="1.2.3"))
    error = "<c:errors><c:errorItem><c:code>1</c:code><c:message>Нет</c:message></c:errorItem></c:errors>"
    for content in (whole, "", error):
        assert misfits(body_of(answer(content))) == []


@pytest.mark.parametrize(
    ("content", "read"),
    [
        (shown(policy(NUMBER, "Действующий")), person((NUMBER, True))),
        (shown(policy(NUMBER, "ВРЕМЕННЫЙ")), person((NUMBER, True))),
        (shown(policy(NUMBER, "Не подтверждённый")), person((NUMBER, False))),
        (shown(policy(NUMBER, "Приостановленный")), person((NUMBER, False))),
        (shown(policy(NUMBER, "Новое слово")), person((NUMBER, None))),
        (
            shown(policy(NUMBER, "Действующий"), attached(CLINIC, branch="1.2.3") + attached("1.2.4", "НАП")),
            person((NUMBER, True), clinics=(CLINIC, "1.2.3")),
        ),
        (shown(""), RegisteredPerson()),
        ("", RegisteredPerson()),
        ("<c:opToken>op-1</c:opToken>", Later("op-1")),
        ("<c:opToken>op-1</c:opToken><c:processingStatus>готов</c:processingStatus>", RegisteredPerson()),
    ],
)
async def test_answers_are_read(content: str, read: object) -> None:
    register, _ = asking(answer(content))
    assert await register.ask(NUMBER, "q-1") == read


async def test_an_answer_in_work_keeps_its_token() -> None:
    register, _ = asking(answer("<c:processingStatus>в обработке</c:processingStatus>"))
    assert await register.fetch("op-1", "q-1") == Later("op-1")


async def test_a_newer_release_has_its_number_in_the_namespace() -> None:
    types = f"{TYPES}/4.5"
    register, line = asking(answer(shown(policy(NUMBER, "Действующий")), types=types), namespace=types)
    assert await register.ask(NUMBER, "q-1") == person((NUMBER, True))
    assert etree.QName(body_of(line.sent[0].body)).namespace == f"{types}/mpiPersonInfoSchema"


@pytest.mark.parametrize(
    ("given", "status", "error", "code"),
    [
        (NoAnswer("TimeoutError", arrived=True), 200, Transient, "MM-FERZL-DOWN"),
        (b"<!DOCTYPE html><title>Works</title>", 200, Transient, "MM-FERZL-ANSWER"),
        (b"", 502, Transient, "MM-FERZL-ANSWER"),
        (b"", 401, Fatal, "MM-FERZL-TOKEN"),
        (answer(shown(policy(NUMBER, "Действующий")), request="q-2"), 200, Transient, "MM-FERZL-ANSWER"),
        (
            answer(
                "<c:errors><c:errorItem><c:code>7</c:code><c:message>x</c:message></c:errorItem></c:errors>"
            ),
            200,
            Refused,
            "MM-FERZL-REFUSED",
        ),
        (
            enveloped("<s:Fault><faultcode>s:Server</faultcode><faultstring>x</faultstring></s:Fault>"),
            500,
            Refused,
            "MM-FERZL-REFUSED",
        ),
    ],
    ids=("silent", "html", "gateway", "token", "another question's", "refused", "fault"),
)
async def test_what_is_no_answer_says_so(given: Any, status: int, error: type, code: str) -> None:
    register, _ = asking(given, status)
    with pytest.raises(error) as raised:
        await register.ask(NUMBER, "q-1")
    assert raised.value.code == code
    assert NUMBER not in str(raised.value)
