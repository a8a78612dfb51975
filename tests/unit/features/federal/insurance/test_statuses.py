"""ФЕРЗЛ statuses are read from tables that an installation can replace."""

from pathlib import Path

import pytest

from medmost.domain.errors import Fatal
from medmost.features.federal.insurance.client import read_person
from medmost.features.federal.insurance.statuses import load_statuses
from medmost.systems.soap.envelope import build_envelope, read_message


@pytest.mark.parametrize(
    ("status", "valid"),
    [
        ("ДПП", True),
        ("ДНП", True),
        ("НАП", False),
        ("ННП", False),
        ("Не подтверждённый", False),
        ("ХХХ", None),
    ],
)
def test_policy_status_is_read_as_a_code_or_a_word(status: str, valid: bool | None) -> None:
    attachments = "".join(
        f"<attachItems><moId>{code}</moId><attachStatus>{code}</attachStatus></attachItems>"
        for code in ("ДВУ", "НАП")
    )
    policy = f"<policy><policyItems><enp>1</enp><pcyStatus>{status}</pcyStatus></policyItems></policy>"
    message = read_message(build_envelope(f"<r><pd>{policy}<attach>{attachments}</attach></pd></r>"))
    person = read_person(message, load_statuses())
    assert (person.policies[0].in_force, person.clinics) == (valid, {"ДВУ"})


def test_installation_replaces_a_table(tmp_path: Path) -> None:
    table = tmp_path / "ferzl-policy-status.csv"
    table.write_text("status;valid\nХХХ;Yes\nдействующий;Yes\nаннулирован;No\n", encoding="cp1251")
    assert load_statuses(tmp_path).is_valid_policy("ххх") is True
    table.write_text("status,valid\nХХХ,maybe\n", encoding="utf-8")
    with pytest.raises(Fatal) as error:
        load_statuses(tmp_path)
    assert error.value.code == "MM-FERZL-TABLE"
