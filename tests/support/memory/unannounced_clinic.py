"""A clinic whose API announces neither deletions nor edits of rows, and a medmost that verifies it."""

from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from email.utils import format_datetime
from functools import partial
from types import SimpleNamespace
from urllib.parse import parse_qsl, urlencode, urlsplit

import orjson

from contract.system_harness import connected
from medmost.config.settings import AuditSettings
from medmost.config.system_files import kind_folders
from medmost.domain.reads.rereads import MAX_WAIT_SECONDS
from medmost.domain.record import Side
from medmost.store.records.indexes import suspicions
from medmost.sync.rereads.promises import stated_times
from medmost.sync.rereads.verification import Verification
from medmost.systems.adapter.definition.load import load_system
from medmost.systems.http.transport import HttpResponse
from support.memory.app import mappings, memory_env
from support.memory.systems import MemorySystem

FILE = """
system: clinic
title: {ru: Клиника, en: Clinic}
login: {by: none}
records: /{collection}
collections: {organization: clinics, policy: patients, result: results}
record: {id: id, version: {at: saved, order: time}, changed: {at: saved}}
list: {ask: {since: "{since}"}, items: rows, order: any, pages: {by: whole}}
read: {gone: [404]}
read_only: true
"""
WITH_VISITS = FILE.replace("result: results", "result: results, visit: visits")
SORTED = FILE.replace(
    "}, items: rows, order: any, pages: {by: whole}",
    ', size: "{size}"}, items: rows, pages: {by: link, at: next, stable: true}',
)
BY_CARD = "kinds: {result: {ids: {patient: {of: patients, id: card, shows: policyNumber}}}}\n"
NUMBER_OF_CARD = """
extends: result
sample: null
clinical_parts: {emias: {.: {ignore: [card, policyNumber]}}}
fields: [{name: policy_number, emias: {at: medmost.patient, or: []}}]
"""
KINDS = {"organization": "clinics", "policy": "patients", "result": "results"}
HOUR = 3600
DAY = 86400


def sample(kind):
    return dict(mappings()[kind].rule.sample.emias)


NUMBER = sample("policy")["policyNumber"]


class UnannouncedClinic:
    """An API whose rows are edited directly, so their timestamps stay. A missing row is a 404."""

    def __init__(self, results):
        self.tables = {"clinics": {}, "patients": {}, "results": {}, "values": {}, "visits": {}}
        self.add("clinics", "1", sample("organization") | {"parentOid": None})
        self.add("patients", "1", sample("policy"))
        for n in range(results):
            self.add("results", str(n), sample("result") | {"documentId": f"doc-{n}"}, days=2 + 40 * (n % 2))
        self.calls = []
        self.listed_since = []  # the start of each requested list
        self.page_rows = 1000
        self.reads_work = True
        self.failures = {}  # the status of each path that fails
        self.unlisted = set()  # the paths of the rows that lists omit
        self.on_call = lambda: None

    def add(self, table, id_, row, days=2.0):
        saved = datetime.now(UTC) - timedelta(days=days)
        self.tables[table][id_] = row | {"id": id_, "saved": saved.isoformat()}

    def set_value(self, id_, value):
        row = self.tables["results"][id_]
        row["observations"] = [row["observations"][0] | {"value": value}]

    async def close(self): ...

    async def __call__(self, request):
        url = urlsplit(request.url)
        headers = {"Date": format_datetime(datetime.now(UTC), usegmt=True)}
        self.calls.append(url.path)
        self.on_call()
        if url.path in self.failures:
            return HttpResponse(self.failures[url.path], headers, b"{}")
        table, _, id_ = url.path.strip("/").partition("/")
        rows = self.tables[table]
        if id_:
            found = id_ in rows and self.reads_work
            return HttpResponse(200 if found else 404, headers, orjson.dumps(rows[id_]) if found else b"{}")
        query = dict(parse_qsl(url.query))
        since = datetime.fromisoformat(query.get("since", "1970-01-01T00:00:00Z"))
        self.listed_since.append(since)
        listed = [row for row in rows.values() if datetime.fromisoformat(row["saved"]) >= since]
        listed = [row for row in listed if f"/{table}/{row['id']}" not in self.unlisted]
        if "policy" in query:
            listed = [row for row in listed if row["policyNumber"] == query["policy"]]
        start = int(query.get("start", 0))
        end = start + self.page_rows
        page = {"rows": listed[start:end]}
        if end < len(listed):
            page["next"] = url._replace(query=urlencode(query | {"start": end})).geturl()
        return HttpResponse(200, headers, orjson.dumps(page))


@asynccontextmanager
async def synchronized(folder, results=2, file=FILE, *, by_card=False):
    clinic = UnannouncedClinic(results)
    if by_card:
        file += BY_CARD
        (folder / "kinds").mkdir(exist_ok=True)
        (folder / "kinds" / "result.yaml").write_text(NUMBER_OF_CARD)
        for row in clinic.tables["results"].values():
            row["card"] = "1"
    portal = MemorySystem(Side.GOSUSLUGI)
    system = connected(folder, file, clinic, per_minute=6_000_000)
    systems = {Side.GOSUSLUGI: portal, Side.EMIAS: system}
    definition = load_system(folder / "system.yaml")
    overlay = kind_folders(folder, {Side.EMIAS: definition})
    times = stated_times(definition.collections, definition, AuditSettings())
    async with memory_env(folder, overlay=overlay, systems=systems, stated_times=times) as env:
        await env.link(NUMBER)
        await env.synchronize()
        poller = env.engine.pollers[Side.EMIAS]
        verification = Verification(poller, definition, system._settings, AuditSettings())

        async def after(seconds):
            """Let time pass, run the due passes and return the values that the portal shows."""
            env.context.clock.skipped_seconds += seconds
            for group in ("all", "recent"):
                await verification.run_due(group)
            if await env.database.read(partial(suspicions.due, now=None)):
                env.context.clock.skipped_seconds += MAX_WAIT_SECONDS
                await verification.confirm_due()
            await env.synchronize()
            docs = [portal.doc("result", ref) for ref in portal.refs("result")]
            return {doc["Номер документа"]: doc["Показатели"][0]["Значение"] for doc in docs}

        assert len(await after(0)) == results
        yield SimpleNamespace(env=env, clinic=clinic, verification=verification, after=after)


async def states(world):
    return await world.env.states("result")


async def stops(world):
    query = "SELECT code FROM brake WHERE released_at IS NULL"
    return [code for (code,) in await world.env.database.read(lambda tx: tx.execute(query).fetchall())]


async def suspect(world):
    """Run a pass over all records, without the reads that confirm it."""
    world.env.context.clock.skipped_seconds += DAY
    await world.verification.run_due("all")
    await world.env.synchronize()


def edit_with_earlier_timestamp(world, id_, **changes):
    row = world.clinic.tables["results"][id_]
    saved = datetime.fromisoformat(row["saved"]) - timedelta(minutes=1)
    row |= changes | {"saved": saved.isoformat()}
