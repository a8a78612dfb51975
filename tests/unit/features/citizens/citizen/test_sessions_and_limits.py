"""Tests for the components of the citizen's page: session expiry, the login limit and ЕСИА personal data."""

from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from medmost.domain.patients.identity import Person
from medmost.features.citizens.citizen import sessions
from medmost.features.citizens.citizen.sessions import CitizenSessions
from medmost.features.citizens.links.matching import matches
from medmost.systems.gosuslugi.login import EsiaAccount, login_error
from medmost.systems.gosuslugi.policy_holders import iso_date, parse_holders

ACCOUNT = EsiaAccount(oid="1", trusted=True, holders=())
POLICY_FIELDS = {
    "policy_number": "7756410834123459",
    "birth_date": "1985-03-15",
    "snils": "11223344595",
    "last_name": "Рыбова",
    "first_name": "Алёна",
    "patronymic": None,
    "sex": "female",
}


def test_session_has_idle_and_absolute_timeouts() -> None:
    store = CitizenSessions()
    cookie, visit = store.start(None, "ru", 0.0) or ("", None)
    assert store.find(cookie, sessions.IDLE_SECONDS) is visit
    assert store.find(cookie, 2 * sessions.IDLE_SECONDS + 1) is None
    cookie, _ = store.start(None, "ru", 0.0) or ("", None)
    for minute in range(0, 61, 10):
        assert store.find(cookie, minute * 60.0) is not None
    assert store.find(cookie, sessions.LIFETIME_SECONDS + 1) is None


def test_sign_in_replaces_the_session_cookie() -> None:
    store = CitizenSessions()
    cookie, _ = store.start(None, "ru", 0.0) or ("", None)
    signed_in = store.sign_in(cookie, ACCOUNT)
    assert store.find(cookie, 0.0) is None
    visit = store.find(signed_in, 0.0)
    assert visit is not None
    assert (visit.account, visit.state, visit.verifier) == (ACCOUNT, "", "")
    assert visit.mark
    store.end(signed_in)
    assert store.find(signed_in, 0.0) is None


def test_anonymous_sessions_are_evicted_before_signed_in_ones(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sessions, "MAX_SESSIONS", 3)
    store = CitizenSessions()
    signed_in = store.sign_in((store.start(None, "ru", 0.0) or ("", None))[0], ACCOUNT)
    for _ in range(10):
        store.start(None, "ru", 0.0)
    assert store.find(signed_in, 0.0) is not None


def test_new_sessions_are_rate_limited() -> None:
    store = CitizenSessions()
    attempts = [store.start(None, "ru", 0.0) for _ in range(sessions.MAX_LOGINS + 1)]
    assert [attempt is None for attempt in attempts[-2:]] == [False, True]
    assert store.start(None, "ru", sessions.LOGIN_WINDOW_SECONDS) is not None


def test_idle_session_keeps_only_what_a_logout_needs() -> None:
    store = CitizenSessions()
    cookie, visit = store.start(None, "ru", 0.0) or pytest.fail("no session")
    visit.id_token = "token"
    cookie = store.sign_in(cookie, ACCOUNT)
    assert store.find(cookie, sessions.IDLE_SECONDS + 1) is None
    assert (visit.account, store.id_token(cookie)) == (None, "token")
    assert store.find(cookie, sessions.LIFETIME_SECONDS + 1) is None
    assert store.id_token(cookie) == ""


def policy_document(**overrides: Any) -> dict[str, Any]:
    return {"elements": [{"type": "MDCL_PLCY", "vrfStu": "VERIFIED", **overrides}]}


@pytest.mark.parametrize(
    ("esia_data", "number"),
    [
        ({"unitedNumber": "7756410834123459", "number": "1"}, "7756410834123459"),
        ({"series": "7700", "number": "008123456789"}, "7700008123456789"),
        ({"omsNumber": "7756410834123459"}, "7756410834123459"),
        ({"number": "12"}, None),
        ({}, None),
    ],
)
def test_policy_number_is_read_in_every_form(esia_data: dict[str, Any], number: str | None) -> None:
    (holder,) = parse_holders("1", {}, policy_document(**esia_data), {})
    assert [policy.number for policy in holder.policies] == ([number] if number else [])


def test_children_are_listed_after_the_account_holder() -> None:
    child = {
        "id": 77,
        "firstName": "Ия",
        "birthDate": "31.12.2015",
        "gender": "F",
        "documents": policy_document(number="123456789"),
    }
    parent, child_holder = parse_holders(
        "1", {"firstName": "нет", "snils": "112-233-445 95"}, {}, {"elements": [child, {"firstName": "?"}]}
    )
    assert (parent.oid, parent.child, parent.first_name, parent.snils, parent.policies) == (
        "1",
        False,
        None,
        "11223344595",
        (),
    )
    assert (
        child_holder.oid,
        child_holder.child,
        child_holder.name,
        child_holder.birth_date,
        child_holder.sex,
    ) == (
        "77",
        True,
        "Ия",
        "2015-12-31",
        "female",
    )
    assert [policy.number for policy in child_holder.policies] == ["123456789"]


@pytest.mark.parametrize("birth_date", [{}, {"birthDate": ""}, {"birthDate": "31.02.2010"}])
def test_child_of_unknown_age_is_not_listed(birth_date: dict[str, str]) -> None:
    child = {"id": 77, "firstName": "Ия", "documents": policy_document(number="123456789")} | birth_date
    assert [holder.oid for holder in parse_holders("1", {}, {}, {"elements": [child]})] == ["1"]


VALUES = (
    st.none()
    | st.integers()
    | st.sampled_from(["", "-", "31.02.2000", "MDCL_PLCY", "000-000-000 00", "X" * 40])
)
ANYTHING = st.recursive(
    VALUES, lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.just("type"), inner), max_leaves=4
)


@settings(max_examples=60)
@given(ANYTHING)
def test_arbitrary_esia_response_is_parsed(response: Any) -> None:
    person = (
        response
        if isinstance(response, dict)
        else {"firstName": response, "birthDate": response, "snils": response, "gender": response}
    )
    (parent, *_) = parse_holders(
        "1", person, {"elements": response}, {"elements": [response, {"id": response, "documents": response}]}
    )
    assert parent.oid == "1"


@pytest.mark.parametrize(
    ("text", "iso"), [("29.02.2000", "2000-02-29"), ("29.02.2001", None), ("2000-02-29", None), (None, None)]
)
def test_birth_date_is_parsed_or_none(text: str | None, iso: str | None) -> None:
    assert iso_date(text) == iso


def test_holder_is_confirmed_only_by_a_matching_emias_policy() -> None:
    holder = Person(
        policy_number="7756410834123459", birth_date="1985-03-15", snils="11223344595", sex="female"
    )
    assert matches(POLICY_FIELDS, holder).answer == "same"
    assert matches(None, holder).answer == "ambiguous"
    assert matches(POLICY_FIELDS | {"birth_date": "1985-03-16"}, holder).answer != "same"
    # number and birth date alone are not enough
    assert matches(POLICY_FIELDS | {"snils": None}, holder).answer != "same"
    # the current number of the renumbered policy
    assert matches(POLICY_FIELDS | {"policy_number": "7756410834129999"}, holder).answer == "same"


def test_esia_errors_map_to_specific_codes() -> None:
    codes = {
        text: login_error(text).code for text in ("ESIA-007055: x", "ESIA-007004: x", "ESIA-007053: x", "")
    }
    assert list(codes.values()) == ["MM-LINK-UNTRUSTED", "MM-LINK-DECLINED", "MM-LINK-ESIA", "MM-LINK-ESIA"]


@pytest.mark.parametrize(("sent", "named"), [("invalid_scope", "invalid_scope"), ("Иванова", "error")])
def test_only_a_standard_oauth_code_is_repeated(sent: str, named: str) -> None:
    assert login_error("Иванова", sent).en == f"Gosuslugi did not confirm the login ({named}): log in again"


@pytest.mark.parametrize("delay_seconds", [0.0, sessions.RETRY_SECONDS + 1])
def test_declined_login_can_be_retried_only_once_and_soon(delay_seconds: float) -> None:
    store = CitizenSessions()
    cookie, visit = store.start(None, "ru", 0.0) or ("", None)
    assert visit is not None
    assert store.take_declined(cookie, 0.0) is None
    visit.declined_at = 0.0
    assert store.take_declined(cookie, delay_seconds) is (None if delay_seconds else visit)
    assert store.take_declined(cookie, delay_seconds) is None
