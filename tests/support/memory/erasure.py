"""Two patients with records, one of whom a test erases."""

from typing import Any

from medmost.domain.record import BOTH, Side
from medmost.store.controls import bulk_proposals
from medmost.store.controls.bulk_proposals import BulkProposal
from support.memory.app import MemoryEnv, mappings

ANNA = "7756410834123459"
BORIS = "7752410895000045"
RENUMBERED = "7754240826000015"
NAMES = {ANNA: "Журавушкина", BORIS: "Чайкин"}
SNILS = {ANNA: "11223344595", BORIS: "08765430300"}


# Erasure from a complete database.
def policy(side: Side, number: str, **changes: Any) -> dict[str, Any]:
    identity = {"policy_number": number, "last_name": NAMES[number], "snils": SNILS[number]}
    fields = {rule.name: rule.example for rule in mappings()["policy"].rule.fields} | identity | changes
    return mappings()["policy"].write(side, fields, None)


def result(number: str) -> dict[str, Any]:
    fields = {rule.name: rule.example for rule in mappings()["result"].rule.fields}
    fields |= {
        "policy_number": number,
        "document_id": f"d-{number}",
        "conclusion": f"Диагноз {NAMES[number]}",
    }
    return mappings()["result"].write(Side.EMIAS, fields, None)


async def populate_patients(env: MemoryEnv) -> None:
    """Link both patients and create a policy, a result and a conflict for each."""
    for number in (ANNA, BORIS):
        refs = {side: env.systems[side].put("policy", policy(side, number)) for side in BOTH}
        await env.synchronize()
        await env.link(number)
        env.emias.put("result", result(number))
        await env.synchronize()
        for side in BOTH:
            env.systems[side].edit(
                "policy", refs[side], **policy(side, number, patronymic=f"{NAMES[number]}-{side}")
            )
    await env.synchronize()

    def propose(tx: Any) -> None:
        """Propose a bulk action whose reason contains one patient's name."""
        ids = [row[0] for row in tx.execute("SELECT id FROM pair WHERE kind = 'result'")]
        params = {"reason": f"Так просит {NAMES[ANNA]}"}
        bulk = BulkProposal(
            act="pairs.release", number=2, proposed_by="o", proposed_at=1.0, items=ids, how=params, sums={}
        )
        bulk_proposals.propose(tx, env.context.cipher, bulk)

    await env.database.write(propose)
