"""A gateway's claims give a session only if they show whom ESIA has authenticated."""

import pytest

from medmost.config import load_config
from medmost.config.settings import CitizenClaims
from medmost.domain.errors import Fatal
from medmost.features.citizens.citizen.gateway_claims import GatewayRejection, check_proof, parse_account
from support.config_files import ENVIRON, write_config

NUMBER = "7756410834123459"
DOCUMENTS = [{"type": "MDCL_PLCY", "vrfStu": "VERIFIED", "number": NUMBER}]
INFO = {
    "uid": "1000300047",
    "trusted": True,
    "lastName": "Ольхова",
    "firstName": "Анна",
    "birthDate": "10.12.1991",
    "gender": "F",
    "snils": "112-233-445 95",
    "documents": DOCUMENTS,
}
KID = {"id": 1000300048, "firstName": "Ия", "birthDate": "2020-02-03", "documents": DOCUMENTS}
INVALID = {
    "uid": [
        "5",
        "123456",
        "0123456789",
        "1" * 20,
        "3c7e2a5e-0000-4000-8000-000000000000",
        1000300047.0,
        True,
    ],
    "trusted": ["yes", 1, 0],
    "birthDate": ["31.02.1991", "1991", "0000-12-10", "01.01.1900", 19911210],
    "snils": ["112-233-445 96", "000-000-000 00", 11223344595],
}


def account(paths=None, **changes):
    return parse_account({"sub": "1000300099", "info": INFO | changes}, paths or CitizenClaims())


def test_claims_describe_the_account_under_its_esia_id():
    (owner,) = account().holders
    assert (account().oid, account().trusted, owner.oid) == ("1000300047", True, "1000300047")
    assert owner.through_gateway
    assert (owner.birth_date, owner.snils, owner.sex) == ("1991-12-10", "11223344595", "female")
    assert [(policy.number, policy.verified) for policy in owner.policies] == [(NUMBER, True)]


@pytest.mark.parametrize(
    "changes",
    [
        {"uid": 1000300047},
        {"trusted": "true"},
        {"trusted": "True"},
        {"birthDate": "1991-12-10"},
        {"gender": "female"},
        {"snils": "11223344595"},
        {"documents": {"elements": DOCUMENTS}},
        {"documents": [None, "text", *DOCUMENTS]},
        {"kids": [KID]},
    ],
)
def test_other_formats_give_the_same_account(changes):
    assert account(**changes) == account()


@pytest.mark.parametrize("name", INVALID)
def test_required_claim_cannot_be_missing_or_mistyped(name):
    for value in (None, "", [], {}, [INFO[name]], *INVALID[name]):
        with pytest.raises(GatewayRejection, match="MM-LINK-TOKEN") as caught:
            account(**{name: value})
        assert caught.value.reason == f"missing or invalid claims: info.{name}"


def test_every_missing_claim_is_named():
    with pytest.raises(GatewayRejection) as caught:
        parse_account({"sub": "1000300047"}, CitizenClaims())
    assert caught.value.reason.endswith(": info.uid, info.trusted, info.birthDate, info.snils")


@pytest.mark.parametrize("flag", [False, "false"])
def test_unconfirmed_account_has_no_holders(flag):
    unconfirmed = account(trusted=flag, snils=None)
    assert (unconfirmed.trusted, unconfirmed.holders) == (False, ())


@pytest.mark.parametrize("value", [None, 5, ["a"], {"a": 1}])
def test_optional_claim_of_another_type_is_unknown(value):
    (owner,) = account(**dict.fromkeys(("firstName", "lastName", "gender", "documents"), value)).holders
    assert (owner.first_name, owner.last_name, owner.sex, owner.policies) == (None, None, None, ())


def test_child_needs_an_esia_id_and_a_birth_date():
    kids = [KID | {"id": 7}, KID | {"id": None}, KID | {"id": 1000300049, "birthDate": None}, "text", KID]
    (_, child) = account(CitizenClaims(children="info.kids"), kids=kids).holders
    assert (child.oid, child.child, child.birth_date) == ("1000300048", True, "2020-02-03")
    assert [policy.number for policy in child.policies] == [NUMBER]


def test_every_proof_must_have_its_value():
    proof = {"amr": "esia", "broker.external": "true"}
    check_proof({"amr": ["pwd", "esia"], "broker": {"external": True}}, proof)
    for amr in (None, "", "esia-test", ["pwd"], {"esia": 1}):
        with pytest.raises(GatewayRejection) as caught:
            check_proof({"amr": amr, "broker": {"external": True}}, proof)
        assert caught.value.reason.endswith("shown by amr")


@pytest.mark.parametrize(
    ("changes", "setting"),
    [
        ({"esia_only": "false"}, "proof"),
        ({"client_secret": '""'}, "client_secret"),
        ({"client_id": '""'}, "client_id"),
        ({"issuer": '"https://gate.example.ru"'}, "issuer"),  # the simulator's environment
        ({"scopes": '"fullname"'}, "scopes"),
        ({"parameters": '{redirect_uri = "https://example.ru"}'}, "parameters.redirect_uri"),
        ({"logout_url": '"javascript:alert(1)"'}, "logout_url"),
        ({"claims": '{oid = "sub"}'}, "claims.oid"),
        ({"claims": '{snils = ""}'}, "claims.snils"),
    ],
)
def test_unsafe_settings_are_rejected(tmp_path, changes, setting):
    directory = write_config(tmp_path)
    file = directory / "medmost.toml"
    original = file.read_text()
    valid = {
        "issuer": '"http://127.0.0.1:1"',
        "client_id": '"a"',
        "client_secret": '"env:GATE"',
        "esia_only": "true",
    }

    def load(settings):
        file.write_text(
            original + "\n[citizen_openid]\n" + "".join(f"{k} = {v}\n" for k, v in settings.items())
        )
        return load_config(directory, ENVIRON | {"GATE": "secret"})

    assert load(valid).citizen_openid.client_secret == "secret"
    with pytest.raises(Fatal, match=f"citizen_openid.{setting}"):
        load(valid | changes)
