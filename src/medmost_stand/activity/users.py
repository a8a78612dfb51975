"""Background activity that simulates the everyday actions of portal users and clinic staff."""

from collections.abc import Callable
from datetime import datetime
from random import Random

from medmost_stand.untidy import ACTIONS as UNTIDY_ACTIONS
from medmost_stand.world.actions import emias, gosuslugi
from medmost_stand.world.actions.base import ActionContext, UserInterface
from medmost_stand.world.model import MOSCOW

__all__ = ["UserActivity", "UserInterface"]

MAX_ATTEMPTS = 20
"""The number of actions that `UserActivity.act` tries before giving up.

An action can be impossible, for example if there is no visit to cancel or no free slot.
"""


def _moscow_now() -> datetime:
    return datetime.now(MOSCOW)


class UserActivity:
    """A seeded generator of user actions in one system, which performs one action at a time.

    It never edits planted records and never creates a conflict on purpose. The users of the two systems
    change different fields, and only EMIAS users update visits whose start time has passed. It is normal for
    the system to reject an action because another user was faster.
    """

    def __init__(
        self,
        system: str,
        seed: int,
        interface: UserInterface,
        now: Callable[[], datetime] = _moscow_now,
        *,
        untidy: bool = False,
    ) -> None:
        usual = gosuslugi.ACTIONS if system == "gosuslugi" else emias.ACTIONS
        self._actions = [*usual, *(UNTIDY_ACTIONS if untidy else ())]
        self._interface = interface
        self._now = now
        self._rng = Random(f"{seed}/life/{system}")
        self._count = 0

    async def act(self) -> None:
        """Perform one random action, or do nothing if none of the attempted actions is possible."""
        planners = [planner for planner, _ in self._actions]
        weights = [weight for _, weight in self._actions]
        for _ in range(MAX_ATTEMPTS):
            self._count += 1
            context = ActionContext(self._interface, self._rng, self._now().astimezone(MOSCOW), self._count)
            action = self._rng.choices(planners, weights)[0](context)
            if action is not None:
                await self._interface.act(action.method, action.collection, action.id, action.body)
                return
