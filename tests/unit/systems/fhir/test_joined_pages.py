"""Small pages of reports are joined into groups."""

from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from medmost.domain.errors import Refused
from medmost.systems.fhir.joined_pages import PageGroup, joined
from medmost.systems.fhir.listing import ScanBatch


def page(day):
    moment = datetime(2026, 1, day, tzinfo=UTC)
    return ScanBatch([{"id": "report", "conclusion": str(day)}], moment, moment, None)


def test_group_has_the_last_version_and_checkpoint():
    assert PageGroup(0.0, [page(1), page(2)]).as_batch() == page(2)


async def test_error_is_raised_after_the_pages_before_it():
    async def pages():
        for day in (1, 2, 3):
            yield page(day)
        raise Refused("MM-SYS-REFUSED", "отклонено", "rejected")

    received = []

    async def receive():
        async for group in joined(pages(), SimpleNamespace(monotonic=lambda: 0.0)):
            received.extend(group.pages)

    with pytest.raises(Refused):
        await receive()
    assert received == [page(1), page(2), page(3)]
