"""The handling of each РЭМД error code and the request templates are in files that can be overridden."""

import hashlib
import re
import zlib
from collections import Counter
from itertools import product
from pathlib import Path

import pytest

from medmost.features.daily_work.tasks import grouping
from medmost.features.daily_work.tasks.store import Problem
from medmost.features.federal.documents.remd.client import RemdResponse, parse_response
from medmost.features.federal.documents.remd.error_table import (
    ERRORS,
    ErrorAction,
    advice_in,
    load_error_actions,
)
from medmost.systems.soap.envelope import Templates, build_envelope, read_message
from support.documents.schematron import FOLDER

FACTS = FOLDER.parents[1] / "facts" / "real-channels.md"
PARTIES = {
    "patient": "clinic",
    "doctor": "clinic",
    "department": "clinic",
    "content": "clinic",
    "signature": "doctor",
    "new_signature": "doctor",
    "version": "doctor",
    "organization": "incident",
    "organization_signature": "incident",
    "dictionary": "shift_lead",
    "template": "shift_lead",
    "operator": "shift_lead",
    "forbidden_version": "shift_lead",
    "ignore": "shift_lead",  # an error that has only warnings has no reason
    "later": "retry",
    "done": "registered",
}
RECIPIENT = [f"RECEPIENT_{name}_MISMATCH" for name in "INFO SNILS FAMILY NAME PATRONYMIC".split()]


def documented_codes() -> list[str]:
    """Return the codes in the error section of `FACTS`, expanding `INVALID_DOCTOR_{NAME,SNILS}`."""
    section = FACTS.read_text(encoding="utf-8").partition("### 2.4")[2].partition("### 2.5")[0]
    codes = []
    for code in re.findall(r"\b(?:[A-Z]{2,}|\{[A-Z_,]+\})(?:_?[A-Z]+|_?\{[A-Z_,]+\})*", section):
        parts = [part.strip("{}").split(",") for part in re.findall(r"\{[^}]*\}|[^{}]+", code)]
        codes += ["".join(choice) for choice in product(*parts)]
    return [
        code for code in codes if "_" in code.strip("_") and not code.startswith(("_", "RECEPIENT", "FRLLO"))
    ]


def response_to(*errors: tuple[str, str], own: Path | None = None) -> RemdResponse:
    items = "".join(f"<item><code>{code}</code><message>{text}</message></item>" for code, text in errors)
    message = read_message(build_envelope(f"<ack><status>error</status><errors>{items}</errors></ack>"))
    return parse_response(message, load_error_actions(own))


def way_forward(response: RemdResponse) -> str:
    """Return what happens next, or the party of the task."""
    if response.what != "refused":
        return {"returned": "doctor", "stopped": "incident", "later": "retry"}.get(
            response.what, response.what
        )
    return grouping._party(Problem("refused", "result", f"gosuslugi {response.error.said}"), False)


def test_each_code_has_a_way_forward() -> None:
    actions = load_error_actions()
    found = {code: way_forward(response_to((code, "Ошибка"))) for code in actions}
    assert found == {code: PARTIES[action.next] for code, action in actions.items()}


@pytest.mark.parametrize(
    ("code", "text", "expected"),
    [
        ("SIGNATURE_VERIFICATION_ERROR", "ЭП МО не верна: Validation failed", "incident"),
        (
            "CANT_BUILD_CERT_CHAIN_TO_ACCREDITED_CA_CERT",
            "Срок действия сертификата организации истек",
            "incident",
        ),
        ("VALUE_MISMATCH_METADATA_AND_CERTIFICATE", "ORG_NAME [А] в метаданных и [Б]", "incident"),
        ("SIGNER_ORG_MISMATCH", "Организация подписанта отлична от организации", "doctor"),
        ("SIGNATURE_VERIFICATION_ERROR", "ЭП сотрудника не верна: сертификат Морозова", "doctor"),
        ("DOC_DATE_MISMATCH_CERT_NOT_BEFORE", "Сертификат МО недействителен на дату", "doctor"),
        ("VALIDATION_ERROR", "Справочник OID [1.2.643.5.1.13.13.99.2.197]. Версия недопустима", "shift_lead"),
        ("OBJECT_NOT_FOUND", "Подразделение с идентификатором [1] не существовало", "clinic"),
        ("BRAND_NEW_CODE", "Ошибка", "shift_lead"),
    ],
)
def test_wording_decides_under_a_general_code(tmp_path: Path, code: str, text: str, expected: str) -> None:
    response = response_to((code, text))
    assert way_forward(response) == expected
    assert code in f"{response.error.said} {advice_in(response.error.reason, tmp_path)}"
    assert text not in advice_in(response.error.reason, tmp_path)


def test_rejection_has_every_error() -> None:
    errors = [("RATE_LIMIT", "Позже"), ("NO_SNILS", "Нет СНИЛС"), ("PERSON_NOT_FOUND", "Нет врача")]
    error = response_to(*errors, ("IPS_VALIDATION_WARNING", "Замечание")).error
    assert error.said == "NO_SNILS"
    assert error.reason.endswith("РЭМД: Нет СНИЛС; PERSON_NOT_FOUND: Нет врача; RATE_LIMIT: Позже")


def test_table_that_was_copied_from_the_previous_release_keeps_working(tmp_path: Path) -> None:
    builtin = load_error_actions()
    rows = {
        "RESTRICT_NEW_VERSION": builtin["CANT_REG_VERSION"],
        "SIGNATURE_VERIFICATION_ERROR": builtin["NO_SIGNATURE"],
        "ORG_SIGNATURE_OCCURRENCE_MISMATCH": builtin["NO_SIGNATURE"],
        "INVALID_CONTENT": ErrorAction("content", "наш совет", "our advice"),
        "OWN_CODE": builtin["INVALID_DICTIONARY"],
    }
    lines = "".join(f'{code},{row.next},"{row.ru}","{row.en}"\n' for code, row in rows.items())
    (tmp_path / ERRORS).write_text(f"code,next,ru,en\n{lines}", encoding="utf-8")
    found = [way_forward(response_to((code, "Ошибка"), own=tmp_path)) for code in rows]
    assert found == ["shift_lead", "doctor", "incident", "clinic", "shift_lead"]
    assert (
        way_forward(response_to(("SIGNATURE_VERIFICATION_ERROR", "ЭП МО не верна"), own=tmp_path))
        == "incident"
    )


def test_each_known_code_has_its_next_step() -> None:
    if not FACTS.is_file():
        pytest.skip(f"the list of codes is not here: {FACTS}")
    advice = load_error_actions()
    listed = documented_codes()
    assert len(listed) > 90
    assert [code for code in (*listed, *RECIPIENT) if code not in advice] == []
    assert sum(code.startswith("FRLLO_") for code in advice) == 23
    assert len(set(advice) - {code.replace("RECEP", "RECIP") for code in RECIPIENT}) == 127


def test_each_step_is_known_and_explained() -> None:
    assert {entry.next for entry in load_error_actions().values()} == PARTIES.keys()
    assert all(entry.ru and entry.en for entry in load_error_actions().values())


def test_installation_can_override_a_step(tmp_path: Path) -> None:
    (tmp_path / ERRORS).write_text("code,next,ru,en\nNO_SNILS,later,позже,later\n", encoding="utf-8")
    assert Counter(entry.next for entry in load_error_actions(tmp_path).values()) == {"later": 1}


def test_installation_can_choose_another_checksum(tmp_path: Path) -> None:
    template = '{{ file|digest("sha256") }} {{ file|adler32 }}'
    (tmp_path / "remd-file.xml").write_text(template, encoding="utf-8")
    rendered = Templates(tmp_path).fill("remd-file", file=b"file", why="")
    assert rendered == f"{hashlib.sha256(b'file').hexdigest()} {zlib.adler32(b'file')}"
