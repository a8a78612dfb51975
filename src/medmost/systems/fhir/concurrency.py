"""The number of searches that one task sends to a FHIR server at a time."""

from medmost.domain.traffic.pass_costs import MAX_CONCURRENT_SEARCHES
from medmost.systems.settings import SystemSettings


def concurrent_searches(settings: SystemSettings, share: float) -> int:
    """Return at most one second of a share of the rate limit and half of the slots, so others get turns."""
    per_second = int(settings.per_minute * share / 60)
    return max(1, min(MAX_CONCURRENT_SEARCHES, settings.in_flight // 2, per_second))
