"""Looking up the opposite side and the fields of a kind."""

import pytest

from medmost.domain.record import Side
from support.memory.app import mappings


def test_each_side_is_the_opposite_of_the_other(monkeypatch):
    for side in Side:
        monkeypatch.delitem(vars(side), "other", raising=False)  # an import may have cached it
    assert (Side.GOSUSLUGI.other, Side.EMIAS.other) == (Side.EMIAS, Side.GOSUSLUGI)


def test_unknown_field_is_an_error():
    with pytest.raises(KeyError, match="color"):
        mappings()["result"].kind.field("color")
