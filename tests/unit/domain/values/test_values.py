"""Normalization and validation of identifiers. All numbers are synthetic."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from medmost.domain.values import normalize, pair_ids

ENPS = [
    ("7756410834123459", "1985-03-15", "male"),
    ("7752700898000013", "1992-07-01", "female"),
    ("5067150868999998", "1948-12-31", "female"),
    ("7797089721000425", "2019-02-28", "male"),
    ("7858999790007778", "2000-01-09", "female"),
]


@pytest.mark.parametrize(("number", "born", "sex"), ENPS)
def test_enp_matches_birth_date_and_sex(number: str, born: str, sex: str) -> None:
    assert normalize.enp_warning(number, born, sex) is None


@pytest.mark.parametrize(
    ("number", "born", "sex", "warning"),
    [
        ("7756410834123458", None, None, "check_digit"),
        ("7756410834123459", "1985-03-16", "male", "birth_date"),
        ("7756410834123459", "1985-03-15", "female", "sex"),
        ("123456789", None, None, "length"),
        ("7700123456150385", None, None, "check_digit"),
    ],
)
def test_suspect_enp_produces_warning(number: str, born: str | None, sex: str | None, warning: str) -> None:
    assert normalize.enp_warning(number, born, sex) == warning


def test_policy_number_normalization_removes_only_separators() -> None:
    assert normalize.policy_number("7756 4108 3412 3459") == "7756410834123459"
    assert normalize.policy_number("7756-4108\u00a03412-3459") == "7756410834123459"
    assert normalize.policy_number("012345678") == "012345678"
    assert normalize.policy_number("аа №123456") == "АА№123456"


@pytest.mark.parametrize("bad", ["", "775641083412345", "77564108341234590", "775641083412345٣", "0", "абв"])
def test_invalid_policy_number_is_rejected(bad: str) -> None:
    assert normalize.policy_number(bad) is None


@pytest.mark.parametrize("valid", ["112-233-445 95", "123-456-789 64", "087-654-303 00", "900-000-001 82"])
def test_snils_check_digits_are_validated(valid: str) -> None:
    digits = "".join(char for char in valid if char.isdigit())
    assert normalize.snils(valid) == digits
    invalid = f"{digits[:9]}{(int(digits[9:]) + 1) % 100:02d}"
    assert normalize.snils(invalid) is None


def test_legacy_snils_skips_checksum() -> None:
    assert normalize.snils("000-666-666 25") == "00066666625"
    assert normalize.snils("001-001-998 11") == "00100199811"
    assert normalize.snils("001-001-999 11") is None


@pytest.mark.parametrize("bad", ["", "112-233-445", "112-233-445 951", "abc", "1122334459٥"])
def test_invalid_snils_is_rejected(bad: str) -> None:
    assert normalize.snils(bad) is None


@pytest.mark.parametrize(
    "raw",
    [
        "+79102206415",
        "89102206415",
        "79102206415",
        "9102206415",
        "+7 (910) 220-64-15",
        "+7(910)2206415",
        "8 (910) 220-64-15",
        "8\u00a0910\u00a0220\u201164\u201115",
    ],
)
def test_phone_formats_are_normalized(raw: str) -> None:
    assert normalize.phone(raw) == "+79102206415"


@pytest.mark.parametrize(
    ("check", "number", "warning"),
    [
        (normalize.inn_warning, "7707083893", None),
        (normalize.inn_warning, "7707083894", "check_digit"),
        (normalize.inn_warning, "500100732259", None),
        (normalize.inn_warning, "500100732258", "check_digit"),
        (normalize.ogrn_warning, "1027700132195", None),
        (normalize.ogrn_warning, "1027700132196", "check_digit"),
    ],
)
def test_suspect_registration_number_produces_warning(check: Any, number: str, warning: str | None) -> None:
    assert check(number) == warning


@pytest.mark.parametrize("bad", ["", "770708389", "77070838930", "ИНН", "770708389٣"])
def test_invalid_inn_ogrn_and_kpp_are_rejected(bad: str) -> None:
    assert normalize.inn(bad) is None
    assert normalize.ogrn(bad) is None
    assert normalize.kpp(bad + "_") is None


@pytest.mark.parametrize("bad", ["", "220-64-15", "+7910220641", "phone", "+89102206415", "+7910220641٥"])
def test_invalid_phone_is_rejected(bad: str) -> None:
    assert normalize.phone(bad) is None


def test_foreign_phone_retains_country_code() -> None:
    assert normalize.phone("+375 (29) 123-45-67") == "+375291234567"


def test_email_ignores_case_and_whitespace() -> None:
    assert normalize.email(" Alena@Example.RU ") == "alena@example.ru"
    for bad in ("alena", "alena@", "@example.ru", "a b@example.ru", "alena@example", "a@b..ru"):
        assert normalize.email(bad) is None, bad


def test_oid_consists_of_dotted_numbers() -> None:
    assert normalize.oid(" 1.2.643.5.1.13.13.12.2.77.10425 ") == "1.2.643.5.1.13.13.12.2.77.10425"
    for bad in ("", "1", "1.2.", "3.2.643", "1.02.643", "1.2.643.x", "1.2." + "9" * 200):
        assert normalize.oid(bad) is None, bad


@pytest.mark.parametrize(
    ("raw", "name"),
    [
        ("  Алёна ", "Алёна"),
        ("Але\u0308на", "Алёна"),
        ("Анна\u00a0 Мария", "Анна Мария"),
        ("-", None),
        ("нет", None),
        ("Отсутствует", None),
        ("без отч.", None),
        ("Отчество отсутствует", None),
        ("(нет)", None),
        ("Б/отч.", None),
        ("не известно", None),
        ("NULL", None),
        ("null", None),
        ("(null)", None),
        ("None", None),
        ("NaN", None),
        ("Null", "Null"),
        ("N/A", None),
        ("#Н/Д", None),
        ("н.д.", None),
        ("н/д", None),
        ("Б\\О", None),
        ("б. о.", None),
        ("Бо", "Бо"),
        ("На", "На"),
        ("Прочерк", None),
        ("отсутсвует", None),
        ("не заполнено", None),
        ("Не", "Не"),
        ("Без", "Без"),
        ("Не Не", "Не Не"),
        ("Анна-Мария", "Анна-Мария"),
        ("", None),
    ],
)
def test_name_preserves_spelling_and_normalizes_whitespace(raw: str, name: str | None) -> None:
    assert normalize.name(raw) == name


@given(st.text(alphabet=st.characters(exclude_categories=["Cs"])))
def test_normalization_is_idempotent(value: str) -> None:
    for normalizer in (
        normalize.text,
        normalize.name,
        normalize.policy_number,
        normalize.snils,
        normalize.phone,
        normalize.email,
    ):
        normalized = normalizer(value)
        assert normalized is None or normalizer(normalized) == normalized


@pytest.mark.parametrize("other", [None, True, [5], {"value": 5}, "не обнаружено"])
def test_non_numeric_amount_is_unchanged(other: Any) -> None:
    assert normalize.amount(other) is other


def test_displayed_pair_id_can_be_parsed() -> None:
    assert pair_ids.format_pair_id(17) == "P-17"
    assert pair_ids.parse_pair_id("P-17") == 17
