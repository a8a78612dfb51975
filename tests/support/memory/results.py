"""Actions and checks for tests of one patient's results in the in-memory systems."""

from medmost.domain.reads.read_purposes import REPAIR
from medmost.domain.record import Side
from medmost.features.reconciliation.audit.compare import audit
from medmost.sync.inbound.ingest import ingest_mapped
from medmost.sync.rereads.patient_links import close_link
from support.stored_links import all_links


async def differences(env):
    report = await audit(env.context, env.database, env.systems, ["result"], lambda *_: None, pauses=[0])
    return [finding.what for finding in report.findings]


async def repair(env, id_, kind="result"):
    record = env.context.map_observation(await env.systems[Side.EMIAS].read(kind, id_))
    await env.database.write(lambda tx: ingest_mapped(tx, env.context, [record], purpose=REPAIR))


async def withdraw_consent(env):
    def close(tx):
        for link in all_links(tx, env.context.cipher):
            if link.state == "active":
                close_link(tx, env.context, link.id, "anna")

    await env.database.write(close)
