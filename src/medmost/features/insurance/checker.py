"""Asks ФЕРЗЛ one question after the other, at a calm pace. Whatever becomes of them, nothing else waits."""

from __future__ import annotations

import asyncio
import contextlib
from functools import partial
from typing import Final

import structlog

from medmost.domain.errors import MedmostError, Unusable
from medmost.features.insurance.client import InsuranceRegister, Later
from medmost.features.insurance.results import keep_token, records_to_read, take_answer
from medmost.features.insurance.schedule import Question, look_for_news, next_question, plan_questions
from medmost.store.database import Database
from medmost.store.leader import Leadership
from medmost.sync.inbound.poll import Poller
from medmost.sync.pairs.context import Context

log = structlog.get_logger()
LOOK_SECONDS: Final = 30.0
"""How often it looks whether there is anything to ask."""
LONGEST_REST: Final = 3600.0
"""Seconds between two questions while the register gives no answer; each failure doubles the rest."""


class Witness:
    """`poller`: of EMIAS. `every`: seconds in which everybody has a turn."""

    def __init__(
        self,
        context: Context,
        database: Database,
        poller: Poller,
        register: InsuranceRegister,
        *,
        every: float,
        per_minute: int,
    ) -> None:
        self._context, self._database, self._poller, self._register = context, database, poller, register
        self._every, self._pause = every, 60.0 / per_minute
        self._failures, self._planned_at = 0, 0.0

    async def run(self, stop: asyncio.Event, leader: Leadership) -> None:
        """Asks until the stop, where this process is the one of several that does."""
        try:
            while not stop.is_set():
                asked = await leader.leads() and await self.ask_next()
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(stop.wait(), self._rest() if asked else LOOK_SECONDS)
        finally:
            await self._register.close()

    async def ask_next(self) -> bool:
        """Asks the next question, or fetches an answer that was not ready. False where there is none."""
        await self._plan()
        question = await self._database.write(partial(next_question, context=self._context))
        if question is None:
            return False
        try:
            await self._ask(question)
            self._failures = 0
        except Unusable:  # our own state, not the register
            raise
        except MedmostError as error:  # asked again after a day
            self._failures += 1
            log.warning("a policy could not be checked", code=error.code)
        return True

    async def _plan(self) -> None:
        now = self._context.clock.now()
        if not 0 <= now - self._planned_at < LOOK_SECONDS:
            news = await self._database.read(look_for_news)
            await self._database.write(lambda tx: plan_questions(tx, self._context, self._every, news))
            self._planned_at = now

    async def _ask(self, question: Question) -> None:
        """Raises what the register, or EMIAS, raises."""
        request = question.request
        if question.token is None:
            answer = await self._register.ask(question.number, request)
        else:
            answer = await self._register.fetch(question.token, request)
        if isinstance(answer, Later):
            await self._database.write(
                partial(keep_token, context=self._context, request=request, token=answer.token)
            )
            return
        refs = await self._database.read(lambda tx: records_to_read(tx, self._context, request, answer))
        if refs:
            await self._poller.backlog(refs)
        await self._database.write(lambda tx: take_answer(tx, self._context, request, answer, self._every))

    def _rest(self) -> float:
        """Returns the seconds until the next question."""
        return min(self._pause * 2.0 ** min(self._failures, 20), LONGEST_REST)
