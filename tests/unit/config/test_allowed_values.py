"""What would fit in place of an unfit value is said in Russian on Russian pages."""

from __future__ import annotations

import re

import pytest

from medmost.i18n.formatting import found_in
from medmost.mapping.formats import LENSES
from medmost.mapping.value_errors import BadValue

UNFIT = ["?!", "99.99.9999", "9999-99-99", "0001-01-01", "И***", "\ud800", [], {}, 10**16, "9" * 17]
SIGNS = re.compile(r"name@domain\.zone|\+7X+|T(?=Ч)")
"""What is written in Latin letters in Russian, too."""


def allowed_by(name: str) -> set[str]:
    found = set()
    for value in UNFIT:
        try:
            LENSES[name].read(value)
        except BadValue as error:
            if error.args[0] != "unknown_code":
                found.add(error.allowed)
    return found


@pytest.mark.parametrize("name", LENSES)
def test_every_format_says_in_russian_what_fits(name: str) -> None:
    allowed = allowed_by(name)
    assert allowed
    for words in allowed:
        assert not re.search("[A-Za-z]", SIGNS.sub("", found_in(words, "ru"))), words
