"""Tests that personal records are synchronized only while their policy is linked."""

import csv
import os
import re
import sqlite3
from collections.abc import AsyncIterator
from contextlib import closing
from dataclasses import dataclass
from hashlib import sha256

import pytest
import pytest_asyncio

from medmost.app import cipher_of
from medmost.config import load_config
from medmost.domain.errors import MedmostError
from medmost.domain.record import Side
from medmost.store.records import pairs
from support.e2e import prefork
from support.e2e.processes import (
    SYSTEMS,
    Body,
    MedmostService,
    Systems,
    command,
    medmost,
    run_operation,
    simulator_process,
    try_operation,
    until,
)
from support.e2e.user_actions import (
    analysis,
    find_record,
    ok,
    vaccination,
    wait_for_initial_sync,
    wait_for_webhooks,
)
from support.memory.app import mappings

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.slow]
PERSONAL = ("visit", "result", "vaccination", "request")


@dataclass
class Linking:
    systems: Systems
    running: MedmostService
    citizens: list[Body]  # verified and unlinked, with a backlog in EMIAS

    def citizen(self) -> Body:
        return self.citizens.pop()

    def paper(self) -> str:
        file = self.systems.folder.parent / "consent.txt"
        file.write_text("Согласен на обмен сведениями")
        return str(file)

    async def unread(self, policy_number: str) -> str:
        """Create a lab result for an unlinked citizen, wait until it is skipped, and return its ID."""
        before = (await self.running.status())["kinds"]["result"]["no_consent"]
        oid = (await find_record(self.systems, "emias", "schedules") or {})["lpuOid"]
        created = await self.systems.as_user("emias", "POST", "results", analysis(policy_number, oid))

        async def noticed() -> bool:
            return (await self.running.status())["kinds"]["result"]["no_consent"] > before

        await until(noticed, "an analysis without consent")
        return str(created["documentId"])

    async def link(self, citizen: Body) -> int:
        row = {
            "oid": citizen["oid"],
            "policy_number": citizen["policy_number"],
            "consent": {"text": "на бумаге"},
        }
        response = await run_operation(self.systems, "link.import", rows=[row])
        return int(response["linked"][0])


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def linking(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Linking]:
    directory = tmp_path_factory.mktemp("links")
    async with (
        simulator_process(directory, people=40, seed=9) as systems,
        medmost(systems, poll=(3600, 3600)) as service,
    ):
        await wait_for_initial_sync(service)
        await wait_for_webhooks(systems)
        results = [record["policyNumber"] for record in (await systems.export("emias", "results")).values()]
        trusted = [
            citizen for citizen in await systems.citizens() if citizen["trusted"] and not citizen["planted"]
        ]
        yield Linking(
            systems, service, [citizen for citizen in trusted if citizen["policy_number"] in results]
        )


def stored_pairs(systems: Systems, policy_number: str | None = None) -> list[pairs.PairRow]:
    """Return the decrypted personal pairs of one policy or, by default, those without consent."""
    config = load_config(systems.folder, {})
    cipher = cipher_of(config)
    with closing(sqlite3.connect(f"file:{config.state.path}?mode=ro", uri=True)) as state:
        if policy_number is None:
            query = "SELECT id FROM pair WHERE state = 'no_consent'"
            args = ()
        else:
            query = "SELECT id FROM pair WHERE patient_index = ?"
            args = (cipher.blind("patient", policy_number),)
        ids = [row[0] for row in state.execute(query, args)]
        pair_rows = pairs.by_ids(state, cipher, ids).values()
    return [row for row in pair_rows if row.pair.kind in PERSONAL]


def bodies(rows: list[pairs.PairRow]) -> int:
    """Count the stored parts of records, except the agreed slot and status of an upcoming booking."""
    visit = mappings()["visit"].kind
    agreed = {*visit.slot_fields, visit.status_field}
    count = 0
    for row in rows:
        for state in map(row.pair.side, Side):
            is_agreed_slot = row.pair.kind == "visit" and (state.baseline or {}).keys() <= agreed
            baseline = None if is_agreed_slot else state.baseline
            count += sum(part is not None for part in (state.doc, state.current, baseline, state.sent))
    return count


async def results_at_gosuslugi(systems: Systems, policy_number: str) -> set[str]:
    records = (await systems.export("gosuslugi", "results")).values()
    return {record["Номер документа"] for record in records if record.get("Номер полиса") == policy_number}


@pytest.mark.smoke
async def test_unlinked_bodies_are_never_stored(linking: Linking) -> None:
    status = await linking.running.status()
    assert all(status["kinds"][kind]["no_consent"] > 0 for kind in PERSONAL)
    assert all(status["kinds"][kind]["level"] == 0 for kind in PERSONAL)
    rows = stored_pairs(linking.systems)
    assert {row.pair.kind for row in rows} == set(PERSONAL)
    assert bodies(rows) == 0
    plain = b"".join(
        file.read_bytes()
        for file in linking.systems.folder.glob("state.db*")
        if not file.name.endswith("lock")
    )
    results = (await linking.systems.export("emias", "results")).values()
    result_values = [
        str(record[name]) for record in results for name in ("policyNumber", "documentId", "doctorFio")
    ]
    assert not [value for value in result_values if value.encode() in plain]
    for system in SYSTEMS:
        effects = await linking.systems.effects(system, client="medmost")
        assert not [
            effect
            for effect in effects
            if effect["collection"] in ("visits", "results", "vaccinations", "requests")
        ]


@pytest.mark.smoke
async def test_backlog_is_delivered_after_the_link(linking: Linking) -> None:
    systems = linking.systems
    citizen = linking.citizen()
    number = citizen["policy_number"]
    document = await linking.unread(number)
    assert document not in await results_at_gosuslugi(systems, number)
    await linking.link(citizen)

    async def arrived() -> bool:
        return document in await results_at_gosuslugi(systems, number)

    await until(arrived, "the backlog of a new link")
    status = await linking.running.wait_until_idle()
    assert status["kinds"]["result"]["behind"] == 0


async def test_duplicate_policy_or_account_is_rejected(linking: Linking) -> None:
    systems = linking.systems
    holder = linking.citizen()
    other = linking.citizen()
    await linking.link(holder)
    arguments = (
        "--oid",
        str(holder["oid"]),
        "--policy",
        holder["policy_number"],
        "--consent",
        linking.paper(),
    )
    result = await command(systems, "link", "add", *arguments)
    assert result.code == 1, str(result)
    assert result.json()["linked"] == []
    assert "MM-LINK-TAKEN" in result.err
    assert "отзовите" in result.err
    assert holder["policy_number"] not in result.err
    for oid, policy in ((other["oid"], holder["policy_number"]), (holder["oid"], other["policy_number"])):
        row = {"oid": oid, "policy_number": policy, "consent": {"text": "на бумаге"}}
        with pytest.raises(AssertionError, match="MM-LINK-TAKEN"):
            await run_operation(systems, "link.import", rows=[row])
    listed = await run_operation(systems, "link.list", values=True)
    assert [row["oid"] for row in listed if row["policy_number"] == holder["policy_number"]] == [
        str(holder["oid"])
    ]
    assert other["policy_number"] not in [row["policy_number"] for row in listed]


async def test_list_masks_numbers_by_default(linking: Linking) -> None:
    while len(await run_operation(linking.systems, "link.list")) < 2:
        await linking.link(linking.citizen())
    masked_rows = await ok(linking.systems, "link", "list", "--json")
    full_rows = await run_operation(linking.systems, "link.list", values=True)
    assert len(masked_rows) == len(full_rows) >= 2
    for masked, row in zip(masked_rows, full_rows, strict=True):
        number = row["policy_number"]
        assert len(number) == 16
        assert number not in str(masked)
        assert masked["policy_number"].endswith(number[-4:])


async def test_import_links_valid_rows_and_reports_rejected_rows(linking: Linking) -> None:
    systems = linking.systems
    file = linking.systems.folder.parent / "many.csv"
    selected = [linking.citizen() for _ in range(3)]
    with file.open("w", newline="", encoding="utf-8-sig") as lines:
        writer = csv.writer(lines)
        writer.writerow(["oid", "policy_number", "consent"])
        writer.writerows(
            [citizen["oid"], citizen["policy_number"], "на бумаге"] for citizen in [*selected, selected[0]]
        )
        writer.writerow([selected[0]["oid"], selected[1]["policy_number"], "чужой полис"])
        writer.writerow(["1000", "7700 1234", "номер не тот"])
    before = await run_operation(systems, "link.list")
    dry_run = await command(systems, "link", "import", str(file), "--dry-run")
    assert (dry_run.json()["would_link"], dry_run.json()["present"], dry_run.json()["linked"]) == (
        3,
        1,
        [],
    )
    assert await run_operation(systems, "link.list") == before
    result = await command(systems, "link", "import", str(file))
    assert result.code == 1, str(result)
    assert result.json()["refused"] == dry_run.json()["refused"]
    assert (len(result.json()["linked"]), result.json()["present"]) == (3, 1)
    assert [(row["row"], row["code"]) for row in result.json()["refused"]] == [
        (5, "MM-LINK-TAKEN"),
        (6, "MM-LINK-POLICY"),
    ]
    assert "строка 7" in result.err  # the header is line 1
    assert "16 цифр" in result.err
    environ = {**os.environ, "MEDMOST_CONFIG": str(systems.folder), **systems.environ}
    log = file.with_suffix(".log")
    with log.open("wb") as log_file:
        arguments = ("link", "import", str(file))
        process = await prefork.start(
            "medmost.cli.main", arguments, environ, log_file.fileno(), log_file.fileno()
        )
        await process.wait()
    assert log.read_text().count("16 цифр") == 1, "each rejection must appear once in combined output"


async def test_policy_unknown_to_emias_is_not_linked(linking: Linking) -> None:
    """Check rows with and without a birth date. A rejected row must not block the other rows."""
    systems = linking.systems
    citizen = linking.citizen()
    consent = {"text": "на бумаге"}
    unknown = {"policy_number": "7799999999999990", "consent": consent}
    rows = [
        unknown | {"oid": "1001"},
        unknown | {"oid": "1002", "policy_number": "7799999999999997", "birth_date": "12.05.1980"},
        {"oid": "1003", "policy_number": "7,75E+15", "birth_date": "12.05.1980", "consent": consent},
        {
            "oid": citizen["oid"],
            "policy_number": " ".join(re.findall("....", citizen["policy_number"])),
            "consent": consent,
        },
    ]
    code, response = await try_operation(systems, "link.import", rows=rows)
    assert (code, len(response["linked"]), response["rounded"]) == (1, 1, False)
    codes = [(row["row"], row["code"], row["field"]) for row in response["refused"]]
    assert codes == [
        (1, "MM-LINK-PERSON", "policy_number"),
        (2, "MM-LINK-PERSON", "policy_number"),
        (3, "MM-LINK-POLICY", "policy_number"),
    ]
    assert (await try_operation(systems, "link.import", rows=[rows[0], rows[2]]))[1]["rounded"]


async def test_link_requires_consent(linking: Linking) -> None:
    systems = linking.systems
    citizen = linking.citizen()
    names = {"oid": citizen["oid"], "policy_number": citizen["policy_number"]}
    for consent in (
        {},
        {"text": " "},
        {"text": "Нет"},
        {"paper": ""},
        {"file": "a.pdf", "sha256": sha256().hexdigest()},
    ):
        with pytest.raises(AssertionError, match="MM-LINK-CONSENT"):
            await run_operation(systems, "link.import", rows=[names | {"consent": consent}])
    empty = systems.folder.parent / "failed-scan.pdf"
    empty.touch()
    arguments = ("--oid", str(citizen["oid"]), "--policy", citizen["policy_number"], "--consent", str(empty))
    result = await command(systems, "link", "add", *arguments)
    assert (result.code, "failed-scan.pdf" in result.err) == (2, True), str(result)
    assert citizen["policy_number"] not in [
        row["policy_number"] for row in await run_operation(systems, "link.list", values=True)
    ]


async def test_revocation_stops_queued_deliveries(linking: Linking) -> None:
    systems = linking.systems
    citizen = linking.citizen()
    number = citizen["policy_number"]
    oid = (await find_record(systems, "emias", "schedules") or {})["lpuOid"]
    link = await linking.link(citizen)
    await linking.running.wait_until_idle()
    await systems.faults(
        "gosuslugi", {"effect": "status", "code": 503, "method": "POST", "collection": "results"}
    )
    await run_operation(systems, "pause", kind="vaccination", paused=True)
    created = await systems.as_user("emias", "POST", "results", analysis(number, oid))
    vaccine_record = await systems.as_user(
        "emias", "POST", "vaccinations", vaccination(number, oid, "Совигрипп-Р")
    )

    async def queued() -> bool:
        status = await linking.running.status()
        return bool(status["deliveries"]["waiting"] and status["deliveries"]["due"])

    await until(queued, "one delivery temporarily rejected, one held by a pause")
    before = await systems.last_effect("gosuslugi")
    await ok(systems, "link", "revoke", str(link))
    await run_operation(systems, "pause", kind="vaccination", paused=False)
    await systems.faults("gosuslugi")
    await systems.change("emias", "results", created["id"], conclusion="Без особенностей")
    await wait_for_webhooks(systems)
    await linking.running.wait_until_idle()
    written = [
        effect
        for effect in await systems.effects("gosuslugi", before, "medmost")
        if effect["collection"] != "policies"
    ]
    assert written == []
    assert (
        await find_record(
            systems,
            "gosuslugi",
            "vaccinations",
            **{"Вакцина": vaccine_record["vaccineName"], "Номер полиса": number},
        )
        is None
    )
    rows = stored_pairs(systems, number)
    assert {row.state for row in rows} == {"no_consent"}
    assert bodies(rows) == 0


async def test_revoking_unknown_link_reports_error(linking: Linking) -> None:
    with pytest.raises(MedmostError) as raised:
        await run_operation(linking.systems, "link.revoke", id=987654)
    assert raised.value.code == "MM-LINK-NONE"
    assert "987654" in raised.value.ru


async def test_import_can_be_repeated_during_emias_outage(linking: Linking) -> None:
    systems = linking.systems
    citizen = linking.citizen()
    policies = (await systems.export("emias", "policies")).values()
    born = next(
        record["birthDate"] for record in policies if record["policyNumber"] == citizen["policy_number"]
    )
    row = {name: citizen[name] for name in ("oid", "policy_number")} | {
        "birth_date": born,
        "consent": {"text": "№ 1"},
    }
    assert len((await run_operation(systems, "link.import", rows=[row], again=True))["linked"]) == 1
    await systems.faults("emias", {"effect": "status", "code": 503, "path": "/api/v1/*"})
    response = await run_operation(systems, "link.import", rows=[row], again=True)
    await systems.faults("emias")
    assert (response["linked"], response["present"], response["refused"]) == ([], 1, [])


async def test_backlog_is_delivered_after_outage(linking: Linking) -> None:
    systems = linking.systems
    citizen = linking.citizen()
    number = citizen["policy_number"]
    document = await linking.unread(number)
    await systems.faults("emias", {"effect": "status", "code": 503, "path": "/api/v1/*"})
    row = {"oid": citizen["oid"], "policy_number": number, "consent": {"text": "на бумаге"}}
    response = await run_operation(systems, "link.import", rows=[row])
    # The tests share a service, so the previous outage also counts toward opening the circuit breaker.
    assert response["later"] in ("MM-SYS-DOWN", "MM-SYS-BREAKER")
    await systems.faults("emias")

    async def arrived() -> bool:
        return document in await results_at_gosuslugi(systems, number)

    await until(arrived, "the backlog of a link made during an outage")
