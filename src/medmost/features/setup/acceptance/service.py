"""The operation that runs the acceptance tests."""

import msgspec

from medmost.app import App
from medmost.config.guesses import unconfirmed_error
from medmost.config.system_files import systems_of
from medmost.domain.errors import Fatal
from medmost.domain.record import Side
from medmost.features.common.service import append_journal_entry
from medmost.features.setup.acceptance.runner import accept
from medmost.features.setup.acceptance.schemas import Acceptance, AcceptSystems
from medmost.operations.progress import Progress
from medmost.store.controls import stages
from medmost.translation import gettext as _


async def accept_systems(app: App, request: AcceptSystems, progress: Progress) -> Acceptance:
    """Run the acceptance tests.

    Raises:
        Fatal: MM-ACPT-RUNNING if this process would also synchronize the test records.
    """
    if app.context.guesses and not request.read_only:
        raise unconfirmed_error(app.context.guesses)
    if app.engine.running and not request.read_only:
        writing = (await app.database.read(stages.stages)).open_kinds(app.context.mappings)
        if writing:
            kinds = ", ".join(sorted(writing))
            raise Fatal(
                "MM-ACPT-RUNNING",
                _(
                    t"medmost is running and would synchronize the test records ({kinds}): run medmost pause "
                    t"first"
                ),
            )
    clinic = systems_of(app.config)[Side.EMIAS]
    # A FHIR record is assembled from several resources, so writing it is not what the clinic's staff do.
    unwritable = [kind for kind in app.context.mappings if clinic.fhir or clinic.for_kind(kind).read_only]
    protocol = await accept(
        app.context, app.systems, read_only=request.read_only, unwritable=unwritable, progress=progress
    )
    failed = [result.id for result in protocol.tried if not result.passed]
    entry = {"act": "accept", "tag": protocol.tag, "passed": protocol.passed, "failed": failed}
    entry |= {"actor": request.actor, "mapping": app.mapping_hash}
    if protocol.not_applicable:
        entry["not_applicable"] = [requirement.id for requirement in protocol.not_applicable]
    await app.database.write(lambda tx: append_journal_entry(tx, app, entry))
    return Acceptance(
        passed=protocol.passed, failed=failed, mapping=app.mapping_hash, **msgspec.structs.asdict(protocol)
    )
