"""A role without access to values cannot tell why a result is withheld."""

import re

import orjson
import pytest

from medmost.domain.record import Side
from medmost.mapping import restrictions
from medmost.mapping.load import with_in_person_services
from medmost.store import settings
from medmost.store.controls import result_review
from medmost.store.history import journal
from medmost.sync.remapping.mapping_versions import check_mapping_versions
from medmost.upgrades.result_scan import scan_page
from support.console.server import console_env, policy
from support.memory.app import mappings
from support.memory.patients import records, result

pytestmark = pytest.mark.slow

CAUSES = {
    "name": {"title": "Антитела к ВИЧ 1/2"},
    "code": {"code": "A26.06.049"},
    "label": {"access_label": "restricted"},
    "doubt": {"conclusion": "Антитела к ВИЧ обнаружены", "title": "Серология"},
}
BY_NAME = "names a test"


@pytest.fixture
async def site(tmp_path, monkeypatch):
    """Yield a console and the pair of each cause. Each patient's only result was published before."""
    listed = with_in_person_services(mappings(), ["A26.06.049"])
    monkeypatch.setattr("support.memory.app.mappings", lambda: listed)
    async with console_env(tmp_path) as server:
        env = server.backend
        numbers = {cause: policy(index)["policyNumber"] for index, cause in enumerate(CAUSES)}
        for index in range(len(CAUSES)):
            env.emias.put("policy", policy(index))
        await env.synchronize()
        refs, pairs = {}, {}
        for cause, number in numbers.items():
            await env.link(number)
            refs[cause] = env.emias.put("result", result(number, f"document-{len(refs)}"))
            await env.synchronize()
            query = "SELECT MAX(id) FROM pair WHERE kind = 'result'"
            pairs[cause] = await env.database.read(lambda tx, query=query: tx.execute(query).fetchone()[0])
        assert len(records(env, Side.GOSUSLUGI, "result")) == len(CAUSES)
        for index, (cause, fields) in enumerate(CAUSES.items()):
            env.emias.edit("result", refs[cause], **result(numbers[cause], f"document-{index}", **fields))
        await env.synchronize()
        assert records(env, Side.GOSUSLUGI, "result") == []
        yield server, pairs


def without_ids(body):
    text = body.decode() if isinstance(body, bytes) else orjson.dumps(body).decode()
    return re.sub(r"[\w.:+-]*\d[\w.:+-]*", "0", text)


@pytest.mark.parametrize("role", ["viewer", "clerk", "link-officer", "security"])
async def test_every_cause_looks_the_same(site, role):
    server, pairs = site
    async with server.browser(role) as client:
        for path in ("/patients/{}?lang=en", "/pairs/{}?lang=en", "/api/v1/patients/{}", "/api/v1/pairs/{}"):
            responses = [await client.request("GET", path.format(pair)) for pair in pairs.values()]
            assert {status for status, _ in responses} == {200}
            name, code, label, doubt = (without_ids(body) for _, body in responses)
            assert name == code == label == doubt


async def test_history_of_a_withheld_result_needs_access_to_values(site):
    server, pairs = site
    for values in (False, True):
        _, card = await server.operate("pairs.card", pair=pairs["name"], values=values)
        assert bool(card["story"]) == values


async def test_operator_sees_the_name_as_the_reason_and_the_view_is_journaled(site):
    server, pairs = site

    def views(tx):
        entries = [orjson.loads(entry) for (entry,) in tx.execute("SELECT entry FROM journal")]
        return [
            [(entry["act"], entry["actor"]) for entry in entries if pair in entry.get("viewed", ())]
            for pair in pairs.values()
        ]

    async with server.browser("operator") as client:
        pages = {
            cause: (await client.request("GET", f"/patients/{pair}?lang=en"))[1].decode()
            for cause, pair in pairs.items()
        }
    assert [cause for cause, page in pages.items() if BY_NAME in page] == ["name"]
    assert await server.backend.database.read(views) == [[("record.list", "operator")]] * len(CAUSES)


@pytest.mark.parametrize("fields", [CAUSES["name"], {"conclusion": "Антитела к ВИЧ обнаружены"}])
async def test_journal_has_no_step_that_only_a_name_causes(tmp_path, fields):
    async with console_env(tmp_path) as server:
        env, number = server.backend, policy(0)["policyNumber"]
        env.emias.put("policy", policy(0))
        await env.synchronize()
        await env.link(number)
        with pytest.MonkeyPatch.context() as released:
            released.setattr(restrictions, "names_hiv", lambda _: False)
            env.emias.put("result", result(number, "document", **fields))
            await env.synchronize()
        assert records(env, Side.GOSUSLUGI, "result")

        def upgrade(tx):
            entry = {"act": "result.review", "pairs": {"1": "behind g1 e1"}}  # as release 0.11.0 wrote it
            journal.append(tx, env.context.writer, env.context.clock.now(), entry, [1])
            settings.set_setting(tx, result_review.SETTING, "{}")
            while result_review.position(tx) is not None:
                scan_page(tx, env.context)

        await env.database.write(upgrade)
        await env.synchronize()
        assert bool(records(env, Side.GOSUSLUGI, "result")) == ("conclusion" in fields)
        async with server.browser("security") as client:
            _, page = await client.request("GET", "/api/v1/journal")
        steps = [entry for entry in page["rows"] if entry["act"].startswith("result")]
        assert ["pairs" in entry for entry in steps] == [False]


async def test_journal_does_not_list_the_results_that_a_new_code_withholds(tmp_path, monkeypatch):
    listed = with_in_person_services(mappings(), [])
    monkeypatch.setattr("support.memory.app.mappings", lambda: listed)
    async with console_env(tmp_path) as server:
        env, number = server.backend, policy(0)["policyNumber"]
        await check_mapping_versions(env.context, env.database)
        env.emias.put("policy", policy(0))
        await env.synchronize()
        await env.link(number)
        env.emias.put("result", result(number, "document", code="A09.05.001"))
        await env.synchronize()
        assert records(env, Side.GOSUSLUGI, "result")
        entry = {"act": "mapping.reread", "kind": "result", "pairs": {"1": "behind g1 e1"}}  # of 0.11.0
        await env.database.write(
            lambda tx: journal.append(tx, env.context.writer, env.context.clock.now(), entry, [1])
        )
        env.context.mappings.update(with_in_person_services(listed, ["A09.05.001"]))
        await check_mapping_versions(env.context, env.database)
        await env.synchronize()
        assert records(env, Side.GOSUSLUGI, "result") == []
        async with server.browser("security") as client:
            _, page = await client.request("GET", "/api/v1/journal?act=mapping.reread")
        assert ["pairs" in entry for entry in page["rows"]] == [False]
