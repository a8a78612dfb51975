"""Operations that run the acceptance tests and the system probe."""

from __future__ import annotations

from typing import Any

import msgspec

from medmost.app import App, connect_exchanges
from medmost.config.system_files import systems_of
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.acceptance.runner import accept
from medmost.features.acceptance.schemas import Acceptance, AcceptSystems, SystemProbeResult, TrySystem
from medmost.features.acceptance.system_probe import PAGE_SIZE, SystemProbe
from medmost.features.common.service import append_journal_entry, resolve_kinds
from medmost.operations.progress import Progress
from medmost.store.controls import stages
from medmost.systems.channels import EXCHANGE, EXCHANGE_CHANNELS
from medmost.translation import gettext as _


async def try_system(app: App, request: TrySystem) -> SystemProbeResult:
    """Test whether a system behaves as its system file declares.

    Raises:
        Fatal: MM-SYSTEM-TRY if writing is requested while the running engine would synchronize the test
            record, or in production without confirmation.
    """
    side, write, (kind,) = request.side, request.write, resolve_kinds(app, request.kind)
    if write:
        await _may_write(app, kind, consent=request.yes)
    exchanges = await connect_exchanges(
        app.config, app.context, app.database, app.engine.leaders, page_size=PAGE_SIZE, overlap=1.0
    )
    exchanged = (
        side is Side.EMIAS or app.config.systems.gosuslugi.channels.get(kind, EXCHANGE) in EXCHANGE_CHANNELS
    )
    trial = SystemProbe(
        app.systems[side],
        app.context.mappings[kind],
        file=systems_of(app.config)[side],
        in_small_pages=exchanges[side] if exchanged else None,
    )
    try:
        await (trial.run_all() if write else trial.read_only())
    finally:
        for system in exchanges.values():
            await system.close()
    entry: dict[str, Any] = {"act": "system.try", "side": side.value, "kind": kind, "write": write}
    entry |= {"broken": sum(step.broken for step in trial.steps), "actor": request.actor}
    await app.database.write(lambda tx: append_journal_entry(tx, app, entry))
    return SystemProbeResult(side, kind, trial.steps)


async def _may_write(app: App, kind: str, *, consent: bool) -> None:
    if app.config.environment.name == "production" and not consent:
        raise Fatal(
            "MM-SYSTEM-TRY",
            _("this is production: a test record would appear in the real system. Add --yes to confirm"),
        )
    if app.engine.running and kind in (await app.database.read(stages.stages)).open_kinds(
        app.context.mappings
    ):
        raise Fatal(
            "MM-SYSTEM-TRY",
            _(
                "medmost is running and would synchronize the test record: run medmost pause {kind} first"
            ).format(kind=kind),
        )


async def accept_systems(app: App, request: AcceptSystems, progress: Progress) -> Acceptance:
    """Run the acceptance tests.

    Raises:
        Fatal: MM-ACPT-RUNNING if this process would also synchronize the test records.
    """
    if app.engine.running and not request.read_only:
        writing = (await app.database.read(stages.stages)).open_kinds(app.context.mappings)
        if writing:
            kinds = ", ".join(sorted(writing))
            raise Fatal(
                "MM-ACPT-RUNNING",
                _(
                    "medmost is running and would synchronize the test records ({kinds}): run medmost pause "
                    "first"
                ).format(kinds=kinds),
            )
    protocol = await accept(app.context, app.systems, read_only=request.read_only, progress=progress)
    failed = [result.id for result in protocol.tried if not result.passed]
    entry = {"act": "accept", "tag": protocol.tag, "passed": protocol.passed, "failed": failed}
    entry |= {"actor": request.actor, "mapping": app.mapping_hash}
    await app.database.write(lambda tx: append_journal_entry(tx, app, entry))
    return Acceptance(
        passed=protocol.passed, failed=failed, mapping=app.mapping_hash, **msgspec.structs.asdict(protocol)
    )
