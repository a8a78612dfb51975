"""Tests that an order that Gosuslugi cannot return is deferred without blocking other requests."""

from typing import Any, cast

import pytest

from medmost.domain.errors import MedmostError, Transient
from medmost.domain.record import Side
from medmost.systems.adapter.definition.load import shipped
from medmost.systems.adapter.system import DeclarativeSystem
from medmost.systems.error_mapping import error_for_status, lost_response_error, unreachable_error
from medmost.systems.gosuslugi.orders import MAX_MISSING_ORDERS, OrdersClient, without_order
from medmost.systems.http.calls import Call, SystemResponse
from medmost.systems.http.client import HttpClient
from medmost.systems.settings import GosuslugiSettings

SETTINGS = GosuslugiSettings(
    base_url="http://127.0.0.1:1", webhook_secret="whsec_x", api_key="k", certificate=""
)


class OrderApi:
    """A stub API that returns every order except those listed in `errors`."""

    def __init__(self, errors: dict[int, MedmostError]) -> None:
        self.errors = errors

    async def call(self, call: Call) -> SystemResponse:
        number = int(call.path.rpartition("/")[2])
        if number in self.errors:
            raise self.errors[number]
        return SystemResponse(
            Side.GOSUSLUGI, 200, {"Content-Type": "application/json"}, b'{"code": "OK", "order": "{}"}'
        )


def orders(errors: dict[int, MedmostError]) -> OrdersClient:
    return OrdersClient(cast(HttpClient, OrderApi(errors)), cast(DeclarativeSystem, None), SETTINGS)


def rows(number: int) -> list[dict[str, Any]]:
    return [{"id": str(index), "редакция": 1, "orderId": index} for index in range(number)]


def error_for(status: int, code: str) -> MedmostError:
    return error_for_status(
        Side.GOSUSLUGI, status, shipped("gosuslugi").errors.parse_rejection(status, {"code": code}), None
    )


ERRORS = [
    error_for(500, "internal_error"),
    error_for(401, "not_your_order"),
    error_for(403, "order_access"),
    error_for(403, "access_denied_service"),
    error_for(403, "some_new_reason"),
    error_for(403, "limitation_exception"),
    error_for(409, "limitation_exception"),
    error_for(410, "archived"),
    lost_response_error(Side.GOSUSLUGI, "timeout"),
]


@pytest.mark.parametrize("error", ERRORS, ids=str)
async def test_one_failing_order_does_not_block_others(error: MedmostError) -> None:
    completed = await orders({1: error}).completed(rows(3), 0.0)
    assert len(completed) == 3
    assert without_order(completed) == ["1"]


async def test_sole_failing_order_is_deferred_on_second_attempt() -> None:
    """The first failure could be an outage of the entire order API."""
    api = orders({0: error_for(500, "internal_error")})
    with pytest.raises(Transient):
        await api.completed(rows(1), 0.0)
    assert without_order(await api.completed(rows(1), 0.0)) == ["0"]


@pytest.mark.parametrize(
    "error", [error_for(500, "internal_error"), unreachable_error(Side.GOSUSLUGI, "refused")], ids=str
)
async def test_order_api_outage_stops_polling_cycle(error: MedmostError) -> None:
    api = orders(dict.fromkeys(range(MAX_MISSING_ORDERS + 1), error))
    for _ in range(3):
        with pytest.raises(Transient):
            await api.completed(rows(MAX_MISSING_ORDERS + 1), 0.0)


def test_rate_limit_response_is_transient() -> None:
    for status in (400, 403, 409):
        error = error_for_status(
            Side.GOSUSLUGI,
            status,
            shipped("gosuslugi").errors.parse_rejection(status, {"code": "limitation_exception"}),
            30.0,
        )
        assert isinstance(error, Transient)
        assert (error.code, error.retry_after, error.arrived) == ("MM-SYS-WAIT", 30.0, False)
