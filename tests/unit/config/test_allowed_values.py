"""Tests that the description of a format's allowed values is translated into Russian."""

import re

import pytest

from medmost.i18n.formatting import translate_value_class
from medmost.mapping.formats import LENSES
from medmost.mapping.value_errors import BadValue

INVALID_VALUES = ["?!", "99.99.9999", "9999-99-99", "0001-01-01", "И***", "\ud800", [], {}, 10**16, "9" * 17]
LATIN_NOTATION = re.compile(r"name@domain\.zone|\+7X+|T(?=Ч)")
"""Notation that uses Latin letters even in Russian text."""


def allowed_descriptions(name: str) -> set[str]:
    descriptions = set()
    for value in INVALID_VALUES:
        try:
            LENSES[name].read(value)
        except BadValue as error:
            if error.args[0] != "unknown_code":
                descriptions.add(error.allowed)
    return descriptions


@pytest.mark.parametrize("name", LENSES)
def test_every_format_describes_allowed_values_in_russian(name: str) -> None:
    allowed = allowed_descriptions(name)
    assert allowed
    for description in allowed:
        assert not re.search("[A-Za-z]", LATIN_NOTATION.sub("", translate_value_class(description, "ru"))), (
            description
        )
