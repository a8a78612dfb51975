"""Records are read individually after linking, and an unconfirmed create still identifies its patient."""

from pathlib import Path

import pytest

from medmost.domain.errors import Transient
from medmost.domain.pair import Pair
from medmost.domain.record import Sent, Side, SideState
from medmost.mapping import load_mappings
from medmost.sync.pairs.replan import identifying_fields
from support.memory.app import memory_env

MAPPINGS = load_mappings()
ANNA = "7756410834123459"


async def test_failed_read_does_not_block_other_records(tmp_path: Path) -> None:
    """If one of 200 calls failed each time and aborted the rest, linking would never load any record."""
    example = {rule.name: rule.example for rule in MAPPINGS["result"].rule.fields}
    async with memory_env(tmp_path) as env:
        for number in range(3):
            fields = example | {"policy_number": ANNA, "document_id": f"d-{number}"}
            env.emias.put("result", MAPPINGS["result"].write(Side.EMIAS, fields, None))
        await env.synchronize()
        assert await env.states("result") == {"no_consent": 3}
        env.emias.start_outage(1)
        with pytest.raises(Transient):
            await env.link(ANNA)
        assert await env.states("result") == {"no_consent": 1, "behind": 2}


def test_partly_confirmed_create_is_identified_by_all_source_fields() -> None:
    """Entries leave `fields` as they are confirmed, and both records may then be deleted."""
    source = {"policy_number": ANNA}
    sent = Sent(op="create", fields={}, source=source, doc={}, expected=-1, ref=None, key="k", origin="o")
    pair = Pair(
        id=1, kind="visit", gosuslugi=SideState(presence="gone", sent=sent), emias=SideState(presence="gone")
    )
    assert identifying_fields(pair) == source
