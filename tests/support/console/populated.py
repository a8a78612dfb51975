"""Test data for the console, with a pending item on every page so that every action is available."""

from datetime import UTC, datetime

from medmost.domain.record import Side
from medmost.domain.states import PairState
from medmost.features.daily_work.notifications.state import Event
from medmost.store.channels import citizen_reports
from medmost.store.controls import comparisons, drift, mapping_versions, safety_stops, trials
from medmost.store.controls.comparisons import EntryComparison
from medmost.store.controls.drift import DriftRow
from medmost.store.controls.trials import Proposal
from medmost.store.records import pairs
from medmost.store.transaction import Transaction
from medmost.sync.pairs.indexes.causes import index_causes
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from support.console.server import ConsoleEnv, policy
from support.documents.waiting import waiting_document
from support.memory.silent_edits import edit_without_version

PROPOSER = "anna"
"""The author of the proposals, which a different user has to approve."""


async def populate_all_pages(env: ConsoleEnv) -> dict[str, str]:
    """Create a pending item for every console page.

    Return a concrete URL path for each parameterized route, such as `/conflicts/1` for
    `/conflicts/{id_:int}`.
    """
    await env.create_conflicts(3)
    pair = await _add_failed_deliveries(env)
    env.backend.emias.put("policy", policy(94) | {"status": "PAUSED"})
    env.backend.emias.put("policy", policy(95) | {"birthDate": "31.02.1980"})
    await env.backend.engine.poll_once(["policy"])
    await check_mapping_versions(env.backend.context, env.backend.database)
    comparison = await env.backend.database.write(lambda tx: _add_review_items(tx, env, pair))
    _, bulk = await env.operate("bulk.propose", act="conflicts.resolve", take="emias", actor=PROPOSER)
    consent = {"text": "на бумаге"}
    link_row = {"oid": "1000000001", "policy_number": policy(1)["policyNumber"], "consent": consent}
    await env.operate("link.import", rows=[link_row])
    await env.backend.database.write(lambda tx: _add_citizen_report(tx, env, pair))
    ambiguous_pair = await _add_ambiguous_policy(env)
    await waiting_document(env)
    edit_without_version(
        env.backend, "policy", env.backend.emias.refs("policy")[0], "emias", firstName="Ульяна"
    )
    await env.operate("audit", kind="policy")
    _, runs = await env.operate("runs.list", what="audit")
    await env.operate(
        "notices.contact", name="Дежурный", urls=[env.url.replace("http", "json")], actor=PROPOSER
    )
    await env.operate("notices.silence", minutes=60, group="disk", actor=PROPOSER)
    await env.app.notifier.event(
        Event(kind="brake", at=datetime.now(UTC), system="emias", code="MM-BRAKE-DELETES")
    )
    await env.app.notifier.tick()
    _, conflicts = await env.operate("conflicts.page")
    _, tasks = await env.operate("tasks.list", cause="invalid")
    return {
        "/tasks/{task:str}": f"/tasks/{tasks[0]['id']}",
        "/conflicts/{id_:int}": f"/conflicts/{conflicts['rows'][0]['id']}",
        "/pairs/{pair:int}": f"/pairs/{ambiguous_pair}",
        "/patients/{pair:int}": f"/patients/{ambiguous_pair}",
        "/pairs/{pair:int}/identity": f"/pairs/{ambiguous_pair}/identity",
        "/bulk/{id_:int}": f"/bulk/{bulk['id']}",
        "/entries/{id_:int}": f"/entries/{comparison}",
        "/runs/{what:str}/{id_:int}": f"/runs/audit/{runs[0]['id']}",
        "/runs/{what:str}/{id_:int}/findings/{number:int}": f"/runs/audit/{runs[0]['id']}/findings/0",
        "/codes/{code:str}": "/codes/MM-CONFLICT",
        "/help/{name:str}": "/help/troubleshooting",
        "/gates/{kind:str}": "/gates/policy",
        "/mappings/{kind:str}/try": "/mappings/policy/try",
    }


def _add_citizen_report(tx: Transaction, env: ConsoleEnv, pair: int) -> None:
    context = env.backend.context
    patient = pairs.by_ids(tx, context.cipher, [pair])[pair].patient_index
    assert patient is not None
    citizen_reports.add(
        tx,
        context.cipher,
        citizen_reports.ReportContents("1000000001", "Указан старый телефон"),
        pair=pair,
        link=1,
        kind="policy",
        topic=citizen_reports.Topic.ERROR,
        patient=patient,
        author="1000000001",
        at=context.clock.now(),
    )


async def _add_ambiguous_policy(env: ConsoleEnv) -> int:
    """Add a policy that may be the linked patient's new one and needs review. Return its pair ID."""
    env.backend.emias.put("policy", policy(93) | {"lastName": "Ежова"})
    await env.backend.engine.poll_once(["policy"])
    _, waiting = await env.operate("pairs.list", state="ambiguous")
    (pair,) = [row["pair"] for row in waiting if row["hold"] == "new_policy"]
    return int(pair)


async def _add_failed_deliveries(env: ConsoleEnv) -> int:
    """Create two failed deliveries and mark the pair of the first as rejected. Return the ID of that pair."""
    backend = env.backend
    refs = [backend.emias.put("policy", policy(number)) for number in (91, 92)]
    await backend.synchronize()
    backend.gosuslugi.start_outage()
    for ref in refs:
        backend.emias.edit("policy", ref, phone="+79161112233")
    await backend.engine.poll_once(["policy"])
    backend.gosuslugi.end_outage()

    def mark_failed(tx: Transaction) -> int:
        tx.execute("UPDATE delivery SET state = 'dead', attempts = 40, reason = 'MM-SYS-DOWN'")
        rows = tx.execute("SELECT pair FROM delivery ORDER BY pair").fetchall()
        assert len(rows) == len(refs)
        (rejected,) = pairs.by_ids(tx, backend.context.cipher, rows[0]).values()
        rejected.state = PairState.REFUSED
        index_causes(tx, backend.context, [rejected], backend.context.clock.now())
        pairs.save(tx, backend.context.cipher, [rejected])
        return rejected.pair.id

    return await backend.database.write(mark_failed)


def _add_review_items(tx: Transaction, env: ConsoleEnv, pair: int) -> int:
    """Add a safety stop, schema drift, a changed mapping, a stage proposal and two double-entry mismatches.

    Return the ID of the mismatch that has no verdict yet.
    """
    now = env.backend.context.clock.now()
    safety_stops.hold(tx, "MM-BRAKE-DELETES", system="emias", kind="visit", detail="deletes:41/20", at=now)
    drift.find(
        tx,
        DriftRow(
            id=0,
            system="emias",
            kind="visit",
            field="status",
            at="status",
            what="lost",
            risk="risky",
            moved_to="",
            formats="",
            place="status",
            found_at=now,
        ),
    )
    approved = mapping_versions.in_state(tx, "approved")["slot"]
    changed = mapping_versions.MappingVersion("slot", "0" * 64, approved.rule, "waiting", now, "")
    mapping_versions.save(tx, changed)
    trials.propose(tx, Proposal(kind="policy", stage="roll-out:1", proposed_by=PROPOSER, proposed_at=now))
    to_review, to_correct = (
        EntryComparison(
            kind="policy",
            round=1,
            pair=pair,
            source=Side.EMIAS,
            operation="update",
            verdict=verdict,
            fields=("phone",),
            differing=("phone",),
            opened_at=now,
            due_at=now,
        )
        for verdict in ("undecided", "gosuslugi")
    )
    comparisons.save(tx, to_correct)
    return comparisons.save(tx, to_review).id
