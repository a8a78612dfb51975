"""Access control for the health records on lk.emias.mos.ru.

Users can open their own record and the records of their children.
"""

from collections.abc import Callable, Mapping
from typing import Any

import orjson
from aiohttp import web

from medmost_stand.data.schema import Body
from medmost_stand.data.system import System
from medmost_stand.emias.portal import errors
from medmost_stand.emias.portal.errors import PortalError
from medmost_stand.emias.portal.sessions import PortalSessions
from medmost_stand.server.api import json_response
from medmost_stand.server.call import Call

HEADER = "X-Access-JWT"
ERROR = errors.RECORD_ERROR


class Cards:
    """Lookup of health records ("cards"). A card is represented by its policy and identified by `ehrId`."""

    def __init__(self, system: System, sessions: PortalSessions) -> None:
        self._system = system
        self._sessions = sessions

    def of(self, call: Call) -> list[tuple[Mapping[str, Any], Body]]:
        """Return the citizen and policy of each card that the caller may open, the caller's own first.

        Raises:
            PortalError: With status 401 if the token is missing or invalid.
        """
        token = call.request.headers.get(HEADER)
        if not token:
            raise PortalError("Unauthorized", f"{HEADER} header is not found", 401)
        try:
            person = self._sessions.citizen(token)
        except PortalError:
            raise PortalError(
                "AccessTokenExpired", "Срок действия маркера истёк, войдите снова", 401
            ) from None
        cards = [
            (citizen, self._policy(citizen["policy_number"]))
            for citizen in self._sessions.represented_citizens(person)
        ]
        return [(citizen, policy) for citizen, policy in cards if policy is not None]

    def card(self, call: Call, ehr_id: object) -> Body:
        """Return the policy of a card, or raise `PortalError` (403) if the caller may not open it."""
        for _, policy in self.of(call):
            if ehr_id and policy.get("ehrId") == ehr_id:
                return policy
        raise PortalError("SIM_RECORD_FOREIGN", "Это не ваша карта", 403)

    def _policy(self, number: str) -> Body | None:
        store = self._system.collections["policies"]
        return next((store.records[policy_id].fields() for policy_id in sorted(store.keyed((number,)))), None)


def json_or_error(build_body: Callable[[], object]) -> web.Response:
    """Return the result of `build_body` as JSON, or an error response if it raises `PortalError`."""
    try:
        return json_response(orjson.dumps(build_body()))
    except PortalError as error:
        return errors.record_error_response(error)
