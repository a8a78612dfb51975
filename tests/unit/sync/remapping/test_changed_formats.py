"""A stored record that a new mapping cannot read is read again before it counts as invalid."""

import pytest

from medmost.dispatch import operate
from medmost.sync.remapping.mapping_versions import approve, check_mapping_versions
from support.console.server import app_of
from support.memory.app import memory_env
from support.memory.drift import altered_responses
from support.memory.patients import ANNA, register_patients, result

CHANGES = {
    "policy": ("birthDate", "{name: birth_date, examples: [], emias: {at: moved}}"),
    "result": ("status", "{name: status, examples: [], emias: {at: moved}}"),
}


@pytest.mark.parametrize("is_right", [True, False], ids=["right", "wrong"])
@pytest.mark.parametrize("kind", CHANGES)
@pytest.mark.ci_variants(every=3)
async def test_records_are_read_again_and_their_copies_stay(tmp_path, kind, is_right):
    member, rule = CHANGES[kind]
    async with memory_env(tmp_path) as env:
        await check_mapping_versions(env.context, env.database)
        await register_patients(env)
        env.emias.put("result", result(ANNA, "1"))
        await env.synchronize()
        systems = env.systems
    count = len(env.emias.refs(kind))
    writes = [len(system.effects) for system in systems.values()]
    kinds = tmp_path / "kinds"
    kinds.mkdir()
    (kinds / f"{kind}.yaml").write_text(f"extends: {kind}\nsample: null\nfields: [{rule}]\n")

    def rename(doc):
        if is_right and member in doc and ("documentId" in doc) == (kind == "result"):
            doc["moved"] = doc.pop(member)

    async with memory_env(tmp_path, overlay=kinds, systems=systems) as env:

        async def outcomes():
            _, (difference,) = await operate(app_of(env, tmp_path), "mapping.diff", {}, lambda *_: None)
            return {name.split()[0]: number for name, number in difference["outcomes"].items()}

        await check_mapping_versions(env.context, env.database)
        assert (await env.states(kind), await outcomes()) == ({"behind": count}, {"reread": count})
        with altered_responses(env.emias, rename):
            await env.synchronize()
            assert await outcomes() == ({} if is_right else {"unreadable": count})
            await env.database.write(lambda tx: approve(tx, env.context, [kind], "operator"))
            await env.synchronize()
        assert await env.states(kind) == {"level" if is_right else "invalid": count}
        assert [len(system.effects) for system in systems.values()] == writes
