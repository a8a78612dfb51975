"""`medmost check` warns about visits outside Moscow's time zone."""

from __future__ import annotations

from pathlib import Path

from medmost.domain.record import Side
from medmost.features.setup.checks.findings import FindingsBuilder
from medmost.features.setup.checks.time_zones import check_time_zones
from support.memory.app import memory_env

MOSCOW_TIMES = (
    "2026-11-23T09:00:00+03:00",
    "2026-11-23T06:00:00Z",
    "2026-11-23T09:00:00",
    "2012-12-01T09:00:00+04:00",
    "2009-07-01T09:00:00+04:00",
    "soon",
    None,
)


async def test_only_offsets_of_other_zones_are_reported(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        mapping = env.context.mappings["visit"]
    findings = FindingsBuilder(Side.EMIAS)
    check_time_zones(findings, mapping, [{"startTime": time} for time in MOSCOW_TIMES])
    assert findings.findings == []
    others = ("2026-11-23T09:00:00+04:00", "2026-11-23T09:00:00+0500", "2012-12-01T09:00:00+05:00")
    check_time_zones(findings, mapping, [{"startTime": time, "endTime": time} for time in others])
    (finding,) = findings.findings
    assert (finding.code, finding.severity) == ("MM-CHECK-ZONE", "warning")
    assert finding.fields == {"+04:00": 1, "+05:00": 2}
