"""Authentication, rate limits and order visibility for the order API (`/api/gusmev`).

A citizen's token grants access to that citizen's orders. A system's token grants access to the orders that
the system submitted and to the department's orders. The latter is an assumption of the simulator, because a
real department receives orders through СМЭВ.
"""

from collections import Counter

from aiohttp import web

from medmost_stand.auth.tokens import Claims, Tokens, bearer
from medmost_stand.clock import OffsetClock
from medmost_stand.data.record import Record
from medmost_stand.data.rejection import RejectionReason, RequestRejected
from medmost_stand.data.schema import Body
from medmost_stand.gosuslugi.orders.services import DEPARTMENT, Service, service_of
from medmost_stand.gosuslugi.orders.settings import OrderSettings, order_error
from medmost_stand.gosuslugi.partners import InformationSystem, Partners
from medmost_stand.server.call import Call
from medmost_stand.server.limits import CallLimit

CONSENT = "APIPGU"
_TEN_MINUTES = 600
# Maximum requests per system, by the length of the fixed window in seconds (specification, Appendix 3).
_WINDOW_LIMITS = {3600: 120_000, 86_400: 2_880_000}


class OrderAccess:
    """Access control for the order API. `gate` runs before every request."""

    def __init__(
        self, partners: Partners, tokens: Tokens, settings: OrderSettings, clock: OffsetClock
    ) -> None:
        self._partners = partners
        self._tokens = tokens
        self._settings = settings
        self._clock = clock
        self._minute_limits: dict[str, CallLimit] = {}
        self._windows: dict[int, tuple[int, Counter[str]]] = {}
        self._applications: tuple[int, Counter[tuple[str, str]]] = (0, Counter())

    def gate(self, request: web.Request) -> str:
        """Authenticate a request and return the client ID.

        Raises:
            RequestRejected: The token is invalid, the rate limit is exceeded, the system has no access, or
            the user
                has not consented.
        """
        claims = self._tokens.claims(bearer(request.headers.get("Authorization")))
        self.count(claims.client)
        self._settings.raise_injected_error()
        system = self._partners.by_mnemonic(claims.client)
        if system is None or not system.allowed or (claims.subject is None and claims.scopes):
            # A system token with scopes is valid only for those scopes.
            raise order_error("access_denied_system")
        if claims.subject is not None and CONSENT not in claims.permissions:
            raise order_error("access_denied_person_permissions")
        return claims.client

    def count(self, client: str) -> None:
        """Count a request against a system's rate limits.

        Raises:
            RequestRejected: `limitation_exception`, with `Retry-After`, if a limit is exceeded.
        """
        limit = self._minute_limits.setdefault(client, CallLimit(self._settings.calls_a_minute, self._clock))
        limit.calls_a_minute = self._settings.calls_a_minute
        limit.take()
        now = self._clock.seconds()
        for seconds, max_requests in _WINDOW_LIMITS.items():
            window, counts = self._windows.get(seconds, (-1, Counter()))
            if window != int(now // seconds):
                window = int(now // seconds)
                counts = Counter()
            counts[client] += 1
            self._windows[seconds] = (window, counts)
            if counts[client] > max_requests:
                raise order_error("limitation_exception")

    def claims(self, call: Call) -> Claims:
        """Return the token claims of a request that has passed `gate`."""
        return self._tokens.claims(bearer(call.request.headers.get("Authorization")))

    def service(self, meta: Body, claims: Claims) -> Service:
        """Return the service that an order is for.

        Raises:
            RequestRejected: The service is unknown, or is not available to this applicant or system.
        """
        code = str(meta["serviceCode"])
        service = service_of(code)
        if service is None:
            raise order_error("service_not_found", field="serviceCode")
        system = self._partners.by_mnemonic(claims.client)
        if not service.open or code in (
            system.closed_services if isinstance(system, InformationSystem) else ()
        ):
            raise order_error("access_denied_service")
        if not (service.organizations if claims.subject is None else service.people):
            raise order_error("access_denied_user")
        return service

    def count_application(self, service: Service, claims: Claims) -> None:
        """Count an application against the limit per user and service.

        Raises:
            RequestRejected: `limitation_exception` if the limit is exceeded.
        """
        window = int(self._clock.seconds() // _TEN_MINUTES)
        if self._applications[0] != window:
            self._applications = (window, Counter())
        key = (str(claims.subject or claims.client), service.code)
        if self._applications[1][key] >= self._settings.per_service:
            text = f"Не больше {self._settings.per_service} заявлений на услугу за 10 минут"
            raise order_error("limitation_exception", text)
        self._applications[1][key] += 1


def can_view(claims: Claims, record: Record) -> bool:
    """Return whether the token grants access to the order."""
    order = record.fields().get("order", {})
    if claims.subject is not None:
        return bool(order.get("ownerId") == claims.subject)
    return is_department_order(record) or order.get("sourceSystem") == claims.client


def check_can_view(claims: Claims, record: Record) -> None:
    """Reject a deleted order with NOT_FOUND, and a token without access to it with `order_access`."""
    if record.deleted:
        raise RequestRejected(RejectionReason.NOT_FOUND, "Заявление удалено")
    if not can_view(claims, record):
        raise order_error("order_access")


def check_applicant(claims: Claims, record: Record) -> None:
    """Raise `RequestRejected` (`order_access`) unless the token's user or system created the order."""
    check_can_view(claims, record)
    order = record.fields()["order"]
    if claims.subject is None and order.get("sourceSystem") != claims.client:
        raise order_error("order_access")


def is_department_order(record: Record) -> bool:
    """Return whether the order is visible to the department.

    The order must be for one of the department's services and must have been submitted, because a draft is
    visible only to its applicant. Tombstones are always visible.
    """
    if record.deleted:
        return True
    order = record.fields()["order"]
    is_draft = [row.get("statusId") for row in order.get("statuses", ())] == [0]
    return order.get("stateOrgCode", DEPARTMENT) == DEPARTMENT and not is_draft
