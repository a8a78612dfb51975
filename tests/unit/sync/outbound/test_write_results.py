"""A record with the stored version counts as a write's result only if something shows that it is."""

from types import SimpleNamespace

import pytest

from medmost.domain.record import Side
from medmost.domain.states import SendResult
from medmost.sync.outbound.unchanged_versions import as_new_version

VERSION = 7


def is_taken_as_new(
    result=SendResult.OK, *, status="cancelled", unconfirmed=False, expected=VERSION, **differences
) -> bool:
    sent = SimpleNamespace(op="put", expected=expected, fields={"status": "cancelled"})
    state = SimpleNamespace(ref="1", version=VERSION, sent=sent, current={"status": "booked"})
    pair = SimpleNamespace(side=lambda _: state, reads=SimpleNamespace(replaced=()))
    usual = {"ref": "1", "version": VERSION, "may_be_revised": True, "read_back": False, "gone": False}
    observed = SimpleNamespace(
        observation=SimpleNamespace(**usual | differences), reading=SimpleNamespace(fields={"status": status})
    )
    request = SimpleNamespace(side=Side.GOSUSLUGI, pair=1, unconfirmed=unconfirmed)
    work = SimpleNamespace(rows={1: SimpleNamespace(pair=pair)})
    with as_new_version(work, SimpleNamespace(request=request, result=result), observed):
        return state.version < VERSION


@pytest.mark.parametrize("case", [{}, {"read_back": True}, {"result": SendResult.SEEN, "unconfirmed": True}])
def test_response_or_changed_value_is_the_result(case):
    assert is_taken_as_new(**case)


@pytest.mark.parametrize(
    "case",
    [
        pytest.param({"version": VERSION - 1}, id="a replica's older version"),
        pytest.param({"expected": VERSION - 1}, id="a poll has stored a later version"),
        pytest.param({"may_be_revised": False}, id="the version is a counter"),
        pytest.param({"result": SendResult.SEEN}, id="nothing was written"),
        pytest.param({"read_back": True, "status": "booked"}, id="the value is unchanged"),
        pytest.param({"ref": "2"}, id="another record"),
    ],
)
def test_other_record_does_not_replace_the_stored_one(case):
    assert not is_taken_as_new(**case)
