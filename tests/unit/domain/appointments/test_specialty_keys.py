"""The text by which the index of schedules knows a specialty."""

from medmost.domain.appointments.specialties import (
    CODINGS,
    POST,
    ROLE,
    Specialty,
    format_codings,
    specialty_key,
)


def test_code_without_a_system_is_its_own_key() -> None:
    assert specialty_key({"speciality_code": 602, "speciality_name": "Терапевт"}) == "602"
    assert Specialty.parse("602").system == ""


def test_name_replaces_a_missing_code() -> None:
    assert specialty_key({"speciality_code": None, "speciality_name": "Врач\tобщей практики"}) == (
        "Врач общей практики"
    )


def test_title_of_a_position_replaces_a_missing_name_but_its_code_does_not() -> None:
    labels = [Specialty.parse(specialty_key({POST: post})).label for post in ("Врач-хирург", "602")]
    assert labels == ["Врач-хирург", ""]


def test_only_a_coding_with_the_label_gives_the_system() -> None:
    codings = format_codings([("urn:our codes", "8"), (ROLE, "13")])
    specialty = Specialty.parse(specialty_key({"speciality_code": 8, CODINGS: codings}))
    assert (specialty.system, specialty.codes_in(ROLE)) == ("urn:ourcodes", ["13"])
    assert specialty._replace(label="13").system == ""


def test_title_of_a_position_is_no_code() -> None:
    schedules = ({}, {POST: "Врач-хирург"}, {POST: "122"}, {CODINGS: "urn:ours|surgery"})
    assert [Specialty.parse(specialty_key(item)).has_codes for item in schedules] == [
        False,
        False,
        True,
        True,
    ]
