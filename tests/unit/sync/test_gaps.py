"""Records are delivered with their gaps, or withheld, as their mapping declares."""

from pathlib import Path

import pytest

from medmost.domain.record import Side
from medmost.mapping.load import with_in_person_services
from medmost.store.records.indexes import gaps
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from support.memory.app import MemoryEnv, memory_env
from support.memory.samples import POLICY_NUMBER, document


async def register(env: MemoryEnv, **members: str) -> str:
    ref = env.emias.put("policy", document("policy", Side.EMIAS) | members)
    await env.link(POLICY_NUMBER)
    await env.synchronize()
    return ref


async def shown(env: MemoryEnv, kind: str, name: str) -> list[str]:
    await env.synchronize()
    return [env.gosuslugi.doc(kind, ref).get(name) for ref in env.gosuslugi.refs(kind)]


async def test_unusable_value_is_reported_and_clears_nothing(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:

        async def reported() -> list[set[str]]:
            fields = await env.database.read(lambda tx: gaps.fields_of(tx, gaps.pair_ids(tx, ["policy"], 9)))
            return list(fields.values())

        ref = await register(env, snils="99999999999")
        env.emias.edit("policy", ref, phone="нет")
        assert await shown(env, "policy", "Телефон") == ["+7(910)2206415"]
        assert (await reported(), env.emias.written()) == ([{"snils", "phone"}], [])
        env.emias.edit("policy", ref, phone="+79102206415", snils="11223344595")
        assert (await shown(env, "policy", "СНИЛС"), await reported()) == (["112-233-445 95"], [])


async def test_vaccines_without_a_dose_stay_distinct_and_are_completed_in_place(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await register(env)
        first, *_ = (
            env.emias.put(
                "vaccination", document("vaccination", Side.EMIAS, infection=None, dose=None, vaccine=name)
            )
            for name in ("Первая", "Вторая", None)
        )
        assert await shown(env, "vaccination", "Доза") == ["не указана"] * 2
        env.emias.edit("vaccination", first, doseNumber=2, infectionName="Корь")
        assert sorted(await shown(env, "vaccination", "Доза")) == ["2", "не указана"]
        assert await env.states("vaccination") == {"level": 2, "invalid": 1}


@pytest.mark.parametrize(("code", "copies"), [("B03.016", 0), ("1017128", 0), ("B03.01", 1)])
async def test_listing_a_service_withdraws_its_results(tmp_path: Path, code: str, copies: int) -> None:
    async with memory_env(tmp_path) as env:
        await check_mapping_versions(env.context, env.database)
        await register(env)
        env.emias.put("result", document("result", Side.EMIAS))
        assert await shown(env, "result", "Код услуги") == ["B03.016.002"]
        env.context.mappings.update(with_in_person_services(env.context.mappings, [code]))
        assert await check_mapping_versions(env.context, env.database) == []
        assert len(await shown(env, "result", "Код услуги")) == copies
