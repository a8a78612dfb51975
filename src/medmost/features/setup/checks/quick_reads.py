"""Report which lists get quick reads and how many requests they take, or why a list gets none."""

import math
from contextlib import suppress

from medmost.app import App
from medmost.config.quick_lists import candidate_kinds, needs_policies, obstacle, requests_per_read
from medmost.config.system_files import systems_of
from medmost.domain.errors import MedmostError
from medmost.domain.record import POLICY, Side
from medmost.domain.traffic.spare_capacity import OWN_SHARE
from medmost.features.setup.checks.findings import FindingsBuilder
from medmost.i18n.names import kind_label
from medmost.sync.engine.quick_reads import OVERLAP_SECONDS
from medmost.systems.contract import CoarseTimeFilter, ListsRecentChanges
from medmost.systems.http.limits import request_purpose
from medmost.translation import Message, join
from medmost.translation import gettext as _


async def check_quick_reads(findings: FindingsBuilder, app: App) -> None:
    """Add the findings about `poll.quick`, if it is set."""
    if not app.config.poll.quick:
        return
    file = systems_of(app.config)[Side.EMIAS]
    by_obstacle: dict[Message | None, list[str]] = {}
    of_policies = obstacle(file, POLICY) or await _filter_obstacle(app, POLICY)
    for kind in candidate_kinds(app.context.mappings):
        if kind == POLICY:
            reason = of_policies
        elif of_policies is not None:
            reason = obstacle(file, kind) or needs_policies()
        else:
            reason = obstacle(file, kind) or await _filter_obstacle(app, kind)
        by_obstacle.setdefault(reason, []).append(kind)
    for reason, kinds in by_obstacle.items():
        names = join(", ", map(kind_label, kinds))
        if reason is None:
            _add_cost(findings, app, names, sum(requests_per_read(file, kind) for kind in kinds))
        else:
            message = _(t"{names}: no quick reads, because {reason}")
            findings.add("QUICK", "ok" if None in by_obstacle else "warning", message)


async def _filter_obstacle(app: App, kind: str) -> Message | None:
    """Read one page, because only the responses show that a server ignores the time of day in a filter."""
    system = app.systems[Side.EMIAS]
    assert isinstance(system, ListsRecentChanges)
    with request_purpose("audit"), suppress(MedmostError):  # the sample of records reports a failing list
        try:
            await anext(system.recent_changes(kind, OVERLAP_SECONDS), None)
        except CoarseTimeFilter as error:
            return Message.of(error)
    return None


def _add_cost(findings: FindingsBuilder, app: App, names: Message, requests_per_round: int) -> None:
    seconds = app.config.poll.quick
    requests = math.ceil(requests_per_round * 60 / seconds)
    budget = math.ceil(OWN_SHARE * app.live_settings.config.systems.emias.per_minute)
    message = _(
        t"{names}: quick reads every {seconds:g} s take about {requests} requests per minute while nothing "
        t"changes"
    )
    if requests > budget:
        rarer = _(t"`per_minute` leaves them {budget}, so they are less frequent")
        message = join("; ", [message, rarer])
    findings.add("QUICK", "warning" if requests > budget else "ok", message, fields={"requests": requests})
