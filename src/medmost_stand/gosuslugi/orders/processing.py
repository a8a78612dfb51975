"""Processing of submitted orders.

An order passes through the gu-smev processing codes and the statuses 0→17→21→2. An order for another
department continues to 1→3, 1→4 or 24. The `delay` setting is the duration of each step, and 0 completes
all steps immediately.
"""

import asyncio
import contextlib
from dataclasses import dataclass
from typing import Any

import orjson

from medmost_stand.clock import OffsetClock
from medmost_stand.data.effects import Actor
from medmost_stand.data.schema import Body
from medmost_stand.data.storage import Storage
from medmost_stand.gosuslugi.orders.archive import TITLES, ArchiveValidation
from medmost_stand.gosuslugi.orders.creation import OrderFactory
from medmost_stand.gosuslugi.orders.files import RESULT, RESULT_NAME, OrderFiles, result_row
from medmost_stand.gosuslugi.orders.rules import Orders
from medmost_stand.gosuslugi.orders.services import Service
from medmost_stand.gosuslugi.orders.settings import OrderSettings

_META = "order-course:"
_POLL_INTERVAL_SECONDS = 0.05  # How often to check the simulator's clock for due steps.
_OUTCOME_STEPS: dict[int, list[list[Any]]] = {
    3: [
        ["row", 1, "Заявление зарегистрировано", ""],
        ["result"],
        ["row", 3, "Услуга оказана", "Результат готов"],
    ],
    4: [["row", 1, "Заявление зарегистрировано", ""], ["row", 4, "Отказано в предоставлении услуги", ""]],
    24: [["row", 24, "Ошибка обработки заявления", ""]],
}
_PENDING_CODES = ("NEW", "FILES_VERIFICATION", "FILES_VERIFICATION_SUCCESS", "RETRY")


@dataclass(slots=True)
class _Progress:
    """The processing state of an order: its code, the remaining steps and the due time of the next step."""

    code: str
    steps: list[list[Any]]
    due: float
    client: str
    drafted: bool = False  # The order was visible as a draft before it was submitted.


class OrderProcessor:
    """The background processor of orders. Progress is stored, so processing resumes after a restart."""

    def __init__(
        self,
        orders: Orders,
        factory: OrderFactory,
        files: OrderFiles,
        *,
        storage: Storage,
        clock: OffsetClock,
        settings: OrderSettings,
    ) -> None:
        self._orders = orders
        self._factory = factory
        self._files = files
        self._storage = storage
        self._clock = clock
        self._settings = settings
        rows = storage.read("SELECT name, value FROM meta WHERE name GLOB ?", (_META + "*",))
        self._progress = {name[len(_META) :]: _Progress(**orjson.loads(value)) for name, value in rows}

    def start(
        self, order_id: str, verdict: ArchiveValidation, service: Service, client: str, *, drafted: bool
    ) -> None:
        """Start processing an order. If the delay is 0, processing finishes before this returns.

        `drafted` means that the order was first created as a draft.
        """
        delivered = [
            ["row", 17, "Зарегистрировано на портале", ""],
            ["row", 21, "Заявление отправлено в ведомство", ""],
        ]
        verification = [["code", "FILES_VERIFICATION"]]
        if verdict.code != "DONE":
            text = TITLES[verdict.code]
            failed = ["row", 5, "Ошибка отправки заявления в ведомство", text]
            steps: list[list[Any]] = [*verification, delivered[0], ["code", verdict.code], failed]
        else:
            steps = [*verification, ["code", "FILES_VERIFICATION_SUCCESS"], *delivered]
            steps += [["row", 2, "Заявление получено ведомством", "Сообщение доставлено"], ["code", "DONE"]]
            steps += [] if service.of_department else _OUTCOME_STEPS[self._settings.outcome]
        progress = _Progress("NEW", steps, self._clock.seconds() + self._settings.delay, client, drafted)
        self._progress[order_id] = progress
        self._run_due_steps(order_id, progress)

    def status(self, order_id: str) -> tuple[str, str | None, bool]:
        """Return `code` and `message` for the order details, and whether the order is visible yet."""
        progress = self._progress.get(order_id)
        if progress is None or progress.code == "DONE":
            return "OK", None, True
        return progress.code, TITLES[progress.code], progress.drafted or progress.code not in _PENDING_CODES

    async def run(self) -> None:
        """Run the steps that are due until the task is canceled."""
        while True:
            now = self._clock.seconds()
            for order_id, progress in list(self._progress.items()):
                if progress.steps and progress.due <= now:
                    self._run_due_steps(order_id, progress)
            # Any request that awaits the same commit receives the error.
            with contextlib.suppress(Exception):
                await self._storage.committed()
            await asyncio.sleep(_POLL_INTERVAL_SECONDS)

    def _run_due_steps(self, order_id: str, progress: _Progress) -> None:
        now = self._clock.seconds()
        delay = self._settings.delay
        while progress.steps and progress.due <= now:
            step = progress.steps.pop(0)
            if self._is_replaced(order_id, progress) or not self._run_step(order_id, progress, step):
                progress.steps.clear()
            progress.due += delay
        if progress.steps or progress.code != "DONE":
            self._storage.put_meta(_META + order_id, orjson.dumps(progress))
        else:
            self._storage.write("DELETE FROM meta WHERE name = ?", (_META + order_id,))

    def _run_step(self, order_id: str, progress: _Progress, step: list[Any]) -> bool:
        actor = Actor(progress.client)
        if step[0] == "code":
            progress.code = step[1]
            return True
        if step[0] == "result":
            data = _result(order_id)
            row: Body = result_row(int(order_id), RESULT_NAME, len(data))
            self._files.put(int(order_id), RESULT, RESULT_NAME, data)
            self._factory.attach(order_id, [row], "orderResponseFiles", actor)
            return True
        return self._orders.advance(order_id, step[1], step[2], step[3], actor) is not None

    def _is_replaced(self, order_id: str, progress: _Progress) -> bool:
        """Return whether the order was deleted, or its ID now refers to another order after a reset."""
        return self._factory.source(order_id) != progress.client


def _result(order_id: str) -> bytes:
    result = f'<result order="{order_id}">Услуга оказана</result>'
    return f'<?xml version="1.0" encoding="UTF-8"?>\n{result}\n'.encode()
