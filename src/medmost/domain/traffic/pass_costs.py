"""The cost of reading a list. `medmost check` and `deploy/sizing.py` share it, so it imports no package."""

import math
from typing import Final, NamedTuple

SECONDS_PER_RECORD: Final = 0.0002
"""The processor time for comparing one record."""
RECORDS_PER_PART: Final = 3
"""Loading and normalizing a part of a FHIR report takes about as long as comparing this many records."""
IDS_PER_SEARCH: Final = 50
MAX_CONCURRENT_SEARCHES: Final = 8
JOINED_REPORTS: Final = 400
JOINED_VALUES: Final = 3600
"""The most reports and values that a pass loads together, which limits its memory."""
SEARCHES_PER_GROUP: Final = 6
"""The searches for what those reports share, such as doctors, and for the remainders of the other types."""


class PassCost(NamedTuple):
    requests: float  # those that are sent one at a time
    records: float
    searches: float = 0.0  # further requests, which are sent concurrently

    def plus(self, other: PassCost) -> PassCost:
        return PassCost(*map(sum, zip(self, other, strict=True)))

    def seconds(
        self, per_minute: float, latency: float, concurrency: int, per_record: float = SECONDS_PER_RECORD
    ) -> float:
        """Return the time for the round trips and the work, or that which the rate limit needs if longer."""
        waiting = (self.requests + self.searches / concurrency) * latency
        return max(waiting + self.records * per_record, (self.requests + self.searches) * 60 / per_minute)


class ReportShape(NamedTuple):
    """The average number of distinct resources that a FHIR report refers to."""

    values: float
    patients: float = 1.0
    orders: float = 1.0
    specimens: float = 1.0


def cost_of_reports(
    count: float, linked: float, shape: ReportShape, page_size: float, *, lists_values: bool
) -> PassCost:
    """Return the cost of listing FHIR reports. Values and specimens are loaded for the `linked` ones."""
    listed = count * (1 + shape.values * lists_values)
    loaded = count * (shape.patients + shape.orders) + linked * (shape.values + shape.specimens)
    group_size = max(page_size, min(JOINED_REPORTS, JOINED_VALUES / max(shape.values, 1)))
    groups = min(count / page_size, 2 + count / group_size)  # the first two groups are single pages
    searches = loaded / IDS_PER_SEARCH + SEARCHES_PER_GROUP * groups
    return PassCost(math.ceil(listed / page_size), listed + RECORDS_PER_PART * loaded, searches)


def cost_of_standalone(count: float, shape: ReportShape) -> PassCost:
    """Return the cost of reading standalone results by ID, and of searching for their reports and panels."""
    loaded = count * (1 + shape.values + shape.patients)
    return PassCost(0, RECORDS_PER_PART * loaded, (loaded + 2 * count) / IDS_PER_SEARCH)
