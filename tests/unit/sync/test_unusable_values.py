"""A value that becomes unusable at the clinic does not leave the old one on display."""

import pytest

from support.fakes.fer_hub import ANNA, CLINIC, at, open_clinic, record
from support.memory.app import memory_env


@pytest.mark.parametrize(
    ("kind", "member", "value", "shown"),
    [
        ("organization", "phone", "+74956120001, +74956120002", "Телефон"),
        ("visit", "roomNumber", {}, "Кабинет"),
    ],
)
async def test_old_value_is_cleared_until_the_clinic_corrects_it(tmp_path, kind, member, value, shown):
    async with memory_env(tmp_path) as env:
        open_clinic(env, None, 0)
        await env.synchronize()
        await env.link(ANNA)
        times = {"starts_at": at(None), "ends_at": at(None, 25), "status": "booked"}
        env.emias.put("visit", record("visit", policy_number=ANNA, organization_oid=CLINIC, **times))
        await env.synchronize()
        (source,), (copy,) = env.emias.refs(kind), env.gosuslugi.refs(kind)
        original, displayed = env.emias.doc(kind, source)[member], env.gosuslugi.doc(kind, copy)[shown]
        for stored, expected in ((value, None), (original, displayed)):
            env.emias.edit(kind, source, **{member: stored})
            await env.synchronize()
            assert (env.gosuslugi.doc(kind, copy).get(shown) or None) == expected
            assert env.emias.doc(kind, source)[member] == stored
