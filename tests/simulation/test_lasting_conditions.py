"""Every job completes while a server stays slow, throttled or unreliable.

By default, each condition is tried on one connector. `MEDMOST_FULL=1` tries every combination.
`make test-release` tries every condition with quick reads, of which CI tries two.
"""

import asyncio
import os
from collections import Counter
from itertools import product

import pytest

from simulation.lasting_gateway import Condition
from simulation.lasting_installation import installation

CONNECTORS = ("emias", "file", "fhir", "gosuslugi")
CONDITIONS = {
    "responses of 8 s": (Condition(seconds=8), "file"),
    "lists of 25 s": (Condition(list_seconds=25), "emias"),
    "20% of 502": (Condition(error_share=0.2), "fhir"),
    "20% of 503": (Condition(error_share=0.2, error=503), "gosuslugi"),
    "10% of 500": (Condition(error_share=0.1, error=500), None),
    "5% of 504": (Condition(error_share=0.05, error=504), None),
    "10% of resets": (Condition(error_share=0.1, error=None), "emias"),
    "two connections": (Condition(seconds=0.2, connections=2, limit_status=503), "fhir"),
    "two slow connections": (Condition(seconds=4, connections=2, limit_status=503), None),
    "5 a second": (Condition(per_second=5, burst=5), "gosuslugi"),
    "5 a second without a burst": (Condition(per_second=5, limit_status=503), "file"),
    "60 a minute": (Condition(per_minute=60), "emias"),
    "504 for long lists": (Condition(max_rows=12), "fhir"),
}
CASES = [
    (name, connector)
    for name, (_, selected) in CONDITIONS.items()
    for connector in CONNECTORS
    if connector == selected or os.environ.get("MEDMOST_FULL")
]
QUICK_IN_CI = ("60 a minute", "file")
QUICK_CASES = [QUICK_IN_CI, *(case for case in product(CONDITIONS, ("file", "fhir")) if case != QUICK_IN_CI)]


def backlog(site):
    return [site.add_result() for _ in range(55)] + [site.add_booking() for _ in range(30)]


@pytest.mark.parametrize(("condition", "connector"), CASES)
@pytest.mark.ci_variants(every=2)
def test_every_job_completes(tmp_path, condition, connector):
    run_every_job(tmp_path, condition, connector)


@pytest.mark.parametrize("case", QUICK_CASES, ids="-".join)
@pytest.mark.ci_variants(first=1)
def test_every_job_completes_with_quick_reads(tmp_path, case):
    run_every_job(tmp_path, *case, quick_seconds=5)


def run_every_job(tmp_path, condition, connector, quick_seconds=0):
    is_portal = connector == "gosuslugi"
    with installation(tmp_path, "emias" if is_portal else connector) as site:
        site.use_quick_reads(quick_seconds)
        site.gateways["gosuslugi" if is_portal else "emias"].apply(CONDITIONS[condition][0])
        names = backlog(site)
        code, migration = site.command("migrate")
        assert (migration["errors"], site.copies()) == ({}, Counter(names))
        assert (code, migration["compared"]["healthy"]) == (0, True)

        names += backlog(site)

        async def serve():
            await site.until_copied(names, 1800)
            names.extend((site.add_result(), site.add_booking()))
            await site.until_copied(names, 1200)
            if connector in ("file", "fhir"):  # only verification can find this change
                site.clinic.rename_silently(names[0], "renamed")
                names[0] = "renamed"
                await site.until_copied(names, 3600)
            await asyncio.sleep(90)
            return (await site.operate("status"))[1]

        status = site.run(serve, as_service=True)
        assert site.copies() == Counter(names)
        assert not any(status["deliveries"].values())
        notifications = [(note.code, note.kind) for note in site.notifications]
        # At one request in two seconds, the FHIR backlog can make a list late, which must be reported.
        may_be_late = (condition, connector) == ("two slow connections", "fhir")
        was_late = notifications == [("MM-NTF-STALE", "visit"), ("MM-NTF-FRESH", "visit")]
        assert not notifications or (may_be_late and was_late)
        code, audit = site.command("audit")
        assert (code, audit["kinds"]["result"]["level"]) == (0, 111)
