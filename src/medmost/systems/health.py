"""Report a system's health to `medmost check`, the console and the sync engine."""

from collections.abc import Awaitable

from medmost.domain.errors import MedmostError
from medmost.systems.clock_skew import RemoteClock
from medmost.systems.contract import Health
from medmost.systems.error_mapping import root_cause
from medmost.systems.http.client import HttpClient
from medmost.systems.http.client_certificates import days_left
from medmost.systems.http.repeats import without_repeats
from medmost.systems.http.tokens import TokenManager
from medmost.systems.signing.signer import Signer


class HealthView:
    """A view of one system's health, derived from its recent requests."""

    def __init__(
        self,
        http: HttpClient,
        tokens: TokenManager | None,
        time: RemoteClock,
        signer: Signer | None = None,
        client_certificate: str = "",
    ) -> None:
        self._http = http
        self._tokens = tokens
        self._time = time
        self._signer = signer
        self._client_certificate = client_certificate

    def now(self) -> Health:
        """Return the current health without making a request."""
        last_ok = self._http.last_ok
        signer = self._signer
        return Health(
            reachable=self._http.reachable,
            is_idle=self._http.is_idle,
            breaker=self._http.limits.state(),
            token_seconds=self._tokens.seconds_left() if self._tokens is not None else None,
            certificate_days=signer.certificate_days() if signer is not None else None,
            client_certificate_days=days_left(self._client_certificate),
            calls_per_minute=self._http.limits.calls_per_minute(),
            last_ok=last_ok.strftime("%Y-%m-%dT%H:%M:%SZ") if last_ok is not None else None,
            rate_limited=self._http.limits.was_rate_limited(),
            retries_per_minute=self._http.limits.count_recent_retries(),
            retries_held_back=self._http.limits.traffic.denied_retries,
            environment=self._http.environment,
            skew_seconds=self._time.skew_seconds,
            remote_time=self._time.unix_time(),
            signer=signer.name if signer is not None else None,
            warning=signer.warning if signer is not None else None,
            warning_en=signer.warning_en if signer is not None else None,
        )

    async def measure(self, call: Awaitable[None]) -> Health:
        """Await `call` and return the health. An error is reported in `trouble` instead of raised."""
        try:
            with without_repeats():
                await call
        except MedmostError as error:
            _log_probe_failure(self._http.side.value, error)
            return self.now().with_trouble(error)
        return self.now()


def _log_probe_failure(system: str, error: MedmostError) -> None:
    import structlog  # imported lazily, because it is slow to import

    if not structlog.is_configured():  # read-only commands start without configuring logging
        from medmost.logging import configure

        configure(json=False)
    cause = root_cause(error)
    details = {"status": cause.http_status} if cause.http_status else {}
    structlog.get_logger("medmost.systems").info("probe failed", system=system, code=cause.code, **details)
