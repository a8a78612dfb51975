"""Documents are listed and counted in pages, on both backends."""

from functools import partial

import pytest

from medmost.domain.record import Side
from medmost.store.backends.postgresql import PostgresqlDatabase
from medmost.store.channels import documents
from medmost.store.records import estimates
from support.memory.app import mappings, memory_env

DOCUMENTS = {  # UID: the offset of the pair ID, the data type, the version and the state
    "replaced": (0, "result", 1, "registered"),
    "other type": (1, "vaccination", 1, "registered"),
    "correction": (0, "result", 2, "registered"),
    "draft": (0, "result", 3, "unsigned"),
    "single": (2, "result", 1, "registered"),
}


@pytest.fixture(params=["sqlite", "postgresql"])
async def env(request, tmp_path):
    """Store `DOCUMENTS`, all with the same time. The first pair has no consent."""
    database = None
    if request.param == "postgresql":
        database = await PostgresqlDatabase(request.getfixturevalue("fresh_postgresql")()).open()

    def fill(tx):
        (pair,) = tx.execute("UPDATE pair SET state = 'no_consent' RETURNING id").fetchall()[0]
        contents = documents.DocumentContents(file=b"", doctor="", doctor_name="")
        shared = {
            "id": 0,
            "edition": "186",
            "made_from": 1,
            "made_at": 5.0,
            "changed_at": 5.0,
            "patient": None,
        }
        for uid, (offset, kind, version, state) in DOCUMENTS.items():
            document = documents.StoredDocument(
                uid=uid,
                pair=pair + offset,
                kind=kind,
                version=version,
                state=state,
                contents=contents,
                **shared,
            )
            documents.add(tx, opened.context.cipher, document)

    async with memory_env(tmp_path, database=database) as opened:
        policy = mappings()["policy"]
        fields = {rule.name: rule.example for rule in policy.rule.fields}
        opened.emias.put("policy", policy.write(Side.EMIAS, fields, None))
        await opened.synchronize()
        await opened.database.write(fill)
        yield opened


async def test_listing_continues_after_a_page_without_a_match(env):
    results = {"cipher": env.context.cipher, "kind": "result"}
    pages = []
    after = (5.0, 0)
    while after:
        page, after = await env.database.read(
            partial(documents.registered_after, after=after, limit=2, **results)
        )
        pages.append({document.uid for document in page})
    assert pages == [set(), {"correction", "single"}, set()]
    ids = await env.database.read(partial(documents.pairs_after, after=0, limit=4))
    page = await env.database.read(partial(documents.registered, first=ids[0], last=ids[-1], **results))
    assert [document.uid for document in page] == ["correction"]


@pytest.mark.parametrize("max_joined_pairs", [-1, documents.MAX_JOINED_PAIRS])
async def test_withheld_documents_are_counted_in_pages_or_with_a_join(env, monkeypatch, max_joined_pairs):
    monkeypatch.setattr(documents, "COUNT_PAGE_SIZE", 1)
    monkeypatch.setattr(documents, "MAX_JOINED_PAIRS", max_joined_pairs)
    assert await env.database.read(documents.count_withheld) == 2


async def test_only_a_large_server_estimates_the_withheld_documents(env, monkeypatch):
    monkeypatch.setattr(documents, "COUNT_PAGE_SIZE", 1)
    monkeypatch.setattr(estimates, "SAMPLE_PAIRS", 3)
    assert await env.database.read(documents.count) == {"registered": 4, "unsigned": 1}
    assert await env.database.read(documents.estimate_withheld) == (2, 0)
    monkeypatch.setattr(documents, "MAX_COUNTED_DOCUMENTS", 3)
    count = await env.database.read(documents.estimate_withheld)
    assert bool(count.margin) == env.database.shared
    assert abs(count.value - 2) <= count.margin
