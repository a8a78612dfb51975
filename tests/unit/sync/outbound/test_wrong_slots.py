"""A booking that the clinic accepts for another doctor or time is undone and shown as rejected."""

from datetime import UTC, datetime, timedelta

import msgspec
import pytest

from support.memory.app import mappings, memory_env

DAY = datetime.now(UTC).date() + timedelta(days=10)


@pytest.mark.parametrize("has_origin", [True, False])
@pytest.mark.parametrize(
    "change", [{"doctor": {"snils": "11223344595"}}, {"startTime": f"{DAY}T15:00:00+03:00"}]
)
async def test_the_citizen_is_not_moved_to_another_slot(tmp_path, change, has_origin):
    async with memory_env(tmp_path) as env:
        samples = {kind: mappings()[kind].rule.sample for kind in ("organization", "policy", "visit")}
        env.emias.put("organization", samples["organization"].emias | {"parentOid": None})
        env.emias.put("policy", samples["policy"].emias)
        await env.link(samples["policy"].emias["policyNumber"])
        await env.synchronize()
        create = env.emias._create

        def create_elsewhere(write):
            origin = write.origin if has_origin else None
            return create(msgspec.structs.replace(write, doc=write.doc | change, origin=origin))

        env.emias._create = create_elsewhere
        times = {"Начало приёма": f"{DAY:%d.%m.%Y} 10:00", "Окончание приёма": f"{DAY:%d.%m.%Y} 10:12"}
        booking = samples["visit"].gosuslugi | times | {"Расписание": None, "Причина отмены": None}
        ref = env.gosuslugi.put("visit", booking)
        await env.synchronize(8)
        at_clinic = [env.emias.doc("visit", visit)["status"] for visit in env.emias.refs("visit")]
        assert at_clinic == (["CANCELLED"] if has_origin else [])
        shown = [env.gosuslugi.doc("visit", visit)["Статус записи"] for visit in env.gosuslugi.refs("visit")]
        assert "Записан" not in shown
        copy = env.gosuslugi.doc("visit", ref)
        assert copy["Статус записи"] in ("Отклонена", "Отменена")
        assert copy["Причина отмены"], copy
