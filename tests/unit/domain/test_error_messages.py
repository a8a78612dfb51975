"""Tests for the two ways to give an error its message."""

import pytest

from medmost.domain.errors import Fatal, MedmostError, Refused, Transient
from medmost.domain.pair import bare_code
from medmost.translation import Message


@pytest.mark.parametrize("error_class", [MedmostError, Transient, Refused, Fatal])
def test_error_accepts_a_message_or_two_texts(error_class: type[MedmostError]) -> None:
    for error in (
        error_class("MM-TEST-CODE", Message("сбой {}", "failure {}")),
        error_class("MM-TEST-CODE", "сбой {}", "failure {}"),
        error_class(code="MM-TEST-CODE", ru="сбой {}", en="failure {}"),
    ):
        assert (error.ru, error.en, str(error)) == ("сбой {}", "failure {}", "MM-TEST-CODE: failure {}")
    with pytest.raises(TypeError):
        error_class("MM-TEST-CODE", "an untranslated text")


def test_bare_code_omits_text_that_may_quote_a_record():
    assert {bare_code(code) for code in ("MISMATCH", "MISMATCH: Ivanova", "MISMATCH Ivanova")} == {"MISMATCH"}
