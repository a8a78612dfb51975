"""The retention dry run reports exactly the rows that housekeeping deletes."""

from pathlib import Path
from typing import Any

from medmost.store import retention
from medmost.store.controls import bulk_proposals
from medmost.store.controls.bulk_proposals import BulkProposal
from medmost.store.retention import DAY
from medmost.sync.engine.housekeeping import run_housekeeping
from support.leadership import PermanentLeadership
from support.memory.app import memory_env


async def test_only_reported_rows_are_deleted(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        cipher = env.context.cipher
        now = env.context.clock.now()
        periods = env.context.retention
        days = {name: int(getattr(periods, name)) for name in ("journal", "decided", "proposals", "judged")}

        def fill(tx: Any) -> None:
            for age in (1, 20, 40, 200, 400):
                at = now - age * DAY
                tx.execute("INSERT INTO inbox (side, id, at) VALUES ('emias', ?, ?)", (str(age), at))
                for state in ("proposed", "done"):
                    item = BulkProposal(
                        act="dead.retry",
                        state=state,
                        number=1,
                        proposed_by="anna",
                        proposed_at=at,
                        items=["1.emias"],
                        how={},
                        sums={},
                    )
                    bulk_proposals.propose(tx, cipher, item)
                    tx.execute(
                        "UPDATE bulk SET decided_at = ? WHERE state = 'done' AND decided_at IS NULL", (at,)
                    )

        await env.database.write(fill)

        def review(tx: Any) -> dict[str, tuple[int, int]]:
            return {item.name: (item.rows, item.over) for item in retention.review(tx, days, now)}

        before = await env.database.read(review)
        assert set(before) == {item.name for item in retention.CATEGORIES}
        assert (before["webhook_ids"], before["ended_proposals"]) == ((5, 3), (10, 1))
        assert await env.database.read(review) == before  # a dry run deletes nothing
        await run_housekeeping(env.context, env.database, PermanentLeadership())
        after = await env.database.read(review)
        assert (after["webhook_ids"], after["ended_proposals"]) == ((2, 0), (9, 0))
        days["proposals"] = 100
        assert (await env.database.read(review))["ended_proposals"] == (9, 1)


async def test_registered_document_files_are_retained_for_25_years(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        now = env.context.clock.now()
        known = [
            ("registered", 24 * 365),
            ("registered", 26 * 365),
            ("refused", 300),
            ("refused", 400),
            ("signed", 400),
            ("unsigned", 400),
        ]

        def fill(tx: Any) -> None:
            for number, (state, age) in enumerate(known):
                tx.execute(
                    "INSERT INTO document (uid, pair, kind, edition, version, made_from, state, made_at, "
                    "changed_at, body) VALUES (?, 1, 'result', '186', 1, 1, ?, ?, ?, ?)",
                    (str(number), state, now - age * DAY, now - age * DAY, b""),
                )

        await env.database.write(fill)
        await run_housekeeping(env.context, env.database, PermanentLeadership())
        query = "SELECT uid FROM document ORDER BY uid"
        remaining = await env.database.read(lambda tx: tx.execute(query).fetchall())
        assert [int(uid) for (uid,) in remaining] == [0, 2, 4, 5]
