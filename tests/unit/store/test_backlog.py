"""What a link opens is read record by record;
and a create that nobody has answered yet is still whose it was.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from medmost.domain.errors import Transient
from medmost.domain.record import Pair, Sent, Side, SideState
from medmost.mapping import load_mappings
from medmost.sync.pairs.replan import identifying_fields
from support.memory.app import town

MAPPINGS = load_mappings()
ANNA = "7756410834123459"


async def test_one_failed_read_costs_the_others_nothing(tmp_path: Path) -> None:
    """Of two hundred calls one may fail every time: a link would open nothing as long as that lasts."""
    example = {rule.name: rule.example for rule in MAPPINGS["result"].rule.fields}
    async with town(tmp_path) as here:
        for number in range(3):
            fields = example | {"policy_number": ANNA, "document_id": f"d-{number}"}
            here.emias.put("result", MAPPINGS["result"].write(Side.EMIAS, fields, None))
        await here.settles()
        assert await here.states("result") == {"no_consent": 3}
        here.emias.goes_down(1)
        with pytest.raises(Transient):
            await here.links(ANNA)
        assert await here.states("result") == {"no_consent": 1, "behind": 2}


def test_a_create_that_has_partly_been_seen_is_known_by_all_of_it() -> None:
    """Its fields leave `fields` one by one as they show at the other side;
    then both records may be deleted.
    """
    whole = {"policy_number": ANNA}
    sent = Sent(op="create", fields={}, source=whole, doc={}, expected=-1, ref=None, key="k", origin="o")
    pair = Pair(
        id=1, kind="visit", gosuslugi=SideState(presence="gone", sent=sent), emias=SideState(presence="gone")
    )
    assert identifying_fields(pair) == whole
