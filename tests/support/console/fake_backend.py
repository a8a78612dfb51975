"""A console backend with a fixed status."""

from collections.abc import Mapping
from typing import Any

from medmost.auth.sessions import Auth
from medmost.domain.kinds import BUILTIN_KINDS
from medmost.domain.record import Side
from medmost.features.daily_work.clinics.schemas import ListClinicActivity
from medmost.features.daily_work.status.schemas import ShowStatus, Status
from medmost.metrics import Metrics
from medmost.operations.base import Attention
from medmost.web.ports import ConsolePorts
from support.status import status_with

ZERO_COUNTS: dict[str, Any] = dict.fromkeys(
    ("behind", "conflict", "invalid", "ambiguous", "quarantined", "refused", "no_consent", "foreign"), 0
)


def status() -> dict[str, Any]:
    system_status = {"reachable": True, "breaker": "closed", "token_seconds": 3100, "calls_per_minute": 40}
    system_status |= {"certificate_days": None, "last_ok": "2026-11-23T07:00:01Z"}
    policy = {
        **ZERO_COUNTS,
        "stage": "full",
        "pairs": 12345,
        "level": 12340,
        "conflict": 2,
        "invalid": 1,
        "foreign": 2,
    }
    policy |= {"freshness_seconds": 4, "next_poll_seconds": 212}
    visit = {**ZERO_COUNTS, "stage": "roll-out:25", "pairs": 0, "level": 0, "freshness_seconds": None}
    visit |= {"next_poll_seconds": None}
    return {
        "healthy": True,
        "systems": {
            "emias": system_status,
            "gosuslugi": {**system_status, "certificate_days": 12, "signer": "openssl-gost"},
        },
        "kinds": {"policy": policy, "visit": visit},
        "deliveries": {"due": 1, "in_flight": 2, "waiting": 3, "awaiting_answer": 4, "dead": 5},
        "decided_conflicts": 31,
    }


class FakeBackend:
    """A fake console backend whose responses a test can set."""

    def __init__(self) -> None:
        self.current_status = status()
        self.reasons: list[str] = []
        self.attention: list[Attention] = []
        self.hooks: list[tuple[Side, Mapping[str, str], bytes]] = []
        self.hook_status = 204
        self.status_error: Exception | None = None
        self.metrics = Metrics(BUILTIN_KINDS)
        self.auth: Auth | None = None

    async def status(self) -> Status:
        if self.status_error:
            raise self.status_error
        return status_with(**self.current_status)

    async def hook(self, side: Side, headers: Mapping[str, str], body: bytes) -> int:
        self.hooks.append((side, headers, body))
        return self.hook_status

    async def run(self, request):
        if isinstance(request, ShowStatus):
            return await self.status()
        if isinstance(request, ListClinicActivity):
            return []
        raise AssertionError(f"{request}: this backend does not run operations")

    def ports(self) -> ConsolePorts:
        assert self.auth is not None
        return ConsolePorts(
            auth=self.auth,
            run=self.run,
            status=self.status,
            receive_webhook=self.hook,
            metrics=self.metrics.render,
            ready=lambda: self.reasons,
            attention=lambda: self.attention,
            support="Поддержка: 8-800-000-00-00",
        )
