"""Tests that both systems serve, validate and seed custom collections like the built-in ones."""

import subprocess
import sys
from collections.abc import AsyncIterator
from datetime import date
from pathlib import Path
from typing import Any

import pytest

from medmost_stand.added import CollectionErrors, load_collections
from medmost_stand.world import World, build_world
from stand.harness import Body, Client, running_simulator
from stand.tiny import ANNA
from support.paths import ROOT
from support.simulator.webhooks import WebhookReceiver, receiver, subscribe  # noqa: F401  # pytest finds the fixture by this name

EXAMPLES = ROOT / "docs" / "examples"
NUMBER = {"emias": "prescriptionNumber", "gosuslugi": "Номер рецепта"}
INVALID_STATUS = {"emias": 422, "gosuslugi": 400}
TODAY = date(2026, 11, 23)


def prescription(client: Client, number: str, **changed: Any) -> Body:
    emias: Body = {
        "prescriptionNumber": number,
        "policyNumber": ANNA,
        "medication": {"name": "Метформин"},
        "authoredOn": "2026-11-01",
        "status": "ACTIVE",
    }
    portal: Body = {
        "Номер рецепта": number,
        "Номер полиса": ANNA,
        "Препарат": "Метформин",
        "Дата выписки": "01.11.2026",
        "Статус": "Действует",
    }
    return (emias if client.name == "emias" else portal) | changed


@pytest.fixture(params=["emias", "gosuslugi"])
async def client(request: pytest.FixtureRequest) -> AsyncIterator[Client]:
    async with running_simulator(only=request.param, added=load_collections(EXAMPLES)) as simulator:
        yield simulator[request.param]


async def test_custom_collection_supports_every_operation(client: Client, receiver: WebhookReceiver) -> None:  # noqa: F811  # a fixture
    await subscribe(client, receiver.url, ["prescriptions"])
    created = await client.create("prescriptions", prescription(client, "Р-1"), "key-1")
    repeated = await client.create("prescriptions", prescription(client, "Р-1"), "key-1")
    assert (created.status, repeated.json["id"]) == (201, created.json["id"])
    ref = created.json["id"]
    changed = await client.put("prescriptions", ref, prescription(client, "Р-1", comment="ещё"), 1)
    assert (changed.status, changed.json["comment"]) == (200, "ещё")
    listed = (await client.list("prescriptions")).json[client.names.rows]
    assert [row["id"] for row in listed] == [ref]
    search = f"{client.names.base}/prescriptions{client.names.search}"
    search_response = await client.call("POST", search, {NUMBER[client.name]: "Р-1"})
    assert [row["id"] for row in search_response.json[client.names.rows]] == [ref]
    name = "items" if client.name == "emias" else "operations"
    operations = [{"method": "POST", "record": prescription(client, "Р-2")}, {"method": "GET", "id": ref}]
    batch = await client.call(
        "POST", f"{client.names.base}/prescriptions{client.names.batch}", {name: operations}
    )
    assert [result["status"] for result in batch.json["items" if client.name == "emias" else "results"]] == [
        201,
        200,
    ]
    user_created = await client.as_user("POST", "prescriptions", prescription(client, "Р-3"))
    assert user_created.status == 201
    assert (await client.delete("prescriptions", ref, 2)).status == 200
    exported = (await client.call("GET", "/stand/export/prescriptions")).lines
    assert [row["id"] for row in exported if client.names.deleted in row] == [ref]
    assert len(exported) == 3
    assert {effect["collection"] for effect in await client.effects()} == {"prescriptions"}
    webhooks = await receiver.wait(5)
    assert {webhook.payload["collection"] for webhook in webhooks} == {"prescriptions"}


async def test_custom_rules_reject_invalid_records(client: Client) -> None:
    policy = "policyNumber" if client.name == "emias" else "Номер полиса"
    status = "status" if client.name == "emias" else "Статус"
    cases = [
        ({policy: "7700000000000099"}, policy),
        ({status: "LOST"}, status),
        ({NUMBER[client.name]: None}, NUMBER[client.name]),
    ]
    for change, field in cases:
        response = await client.create("prescriptions", prescription(client, "Р-1", **change))
        assert (response.status, field in response.raw.decode()) == (INVALID_STATUS[client.name], True)
    assert (await client.create("prescriptions", prescription(client, "Р-1"))).status == 201
    assert (await client.create("prescriptions", prescription(client, "Р-1"))).status == 409


async def test_custom_status_only_moves_forward(client: Client) -> None:
    completed, active = ("COMPLETED", "ACTIVE") if client.name == "emias" else ("Отпущен", "Действует")
    status = "status" if client.name == "emias" else "Статус"
    ref = (await client.create("prescriptions", prescription(client, "Р-1"))).json["id"]
    assert (
        await client.put("prescriptions", ref, prescription(client, "Р-1", **{status: completed}), 1)
    ).status == 200
    reverted = await client.put("prescriptions", ref, prescription(client, "Р-1", **{status: active}), 2)
    assert reverted.status == 409
    assert "возвращается" in reverted.raw.decode()


async def test_faults_apply_to_a_custom_collection(client: Client) -> None:
    await client.create("prescriptions", prescription(client, "Р-1"))
    rule = {
        "effect": "field-renamed",
        "collection": "prescriptions",
        "field": NUMBER[client.name],
        "to": "номер",
    }
    await client.faults(rule)
    assert (await client.list("prescriptions")).json[client.names.rows][0]["номер"] == "Р-1"


async def test_openapi_includes_custom_collections(client: Client) -> None:
    paths = (await client.call("GET", "/openapi.json")).json["paths"]
    assert f"{client.names.base}/prescriptions/{{id}}" in paths
    assert "/stand/act/prescriptions" in paths


async def test_reset_regenerates_a_custom_collection() -> None:
    async with running_simulator(
        world=None, people=30, seed=1, added=load_collections(EXAMPLES)
    ) as simulator:
        client = simulator["emias"]
        await client.call("POST", "/stand/reset", {"people": 40, "seed": 2})
        rows = (await client.call("GET", "/stand/export/prescriptions")).lines
        assert len(rows) > 20
        planted = (await client.call("GET", "/stand/planted")).json["prescriptions"]
        assert set(planted["invalid"]) <= {row["id"] for row in rows}


@pytest.fixture(scope="module")
def world() -> World:
    return build_world(400, 5, TODAY, load_collections(EXAMPLES))


def test_seeded_prescriptions_differ_as_planted(world: World) -> None:
    emias_seeds = {seed.body["prescriptionNumber"]: seed for seed in world.emias["prescriptions"]}
    portal_seeds = {seed.body["Номер рецепта"]: seed for seed in world.gosuslugi["prescriptions"]}
    clinic = world.planted["emias"]["prescriptions"]
    portal = world.planted["gosuslugi"]["prescriptions"]
    invalid = {number for number, seed in emias_seeds.items() if seed.id in clinic["invalid"]}
    assert len(emias_seeds.keys() - portal_seeds.keys() - invalid) == clinic["one_sided"] + clinic["unlinked"]
    assert len(portal_seeds.keys() - emias_seeds.keys()) == portal["one_sided"]
    pairs = (("dosageInstruction", "Способ применения"), ("patientComment", "Комментарий пациента"))
    differing = 0
    for number in emias_seeds.keys() & portal_seeds.keys():
        emias_body = emias_seeds[number].body
        portal_body = portal_seeds[number].body
        fields = [
            emias_name
            for emias_name, portal_name in pairs
            if emias_body.get(emias_name) != portal_body.get(portal_name)
        ]
        fields += ["quantity"] if str(emias_body["quantity"]) != portal_body["Количество упаковок"] else []
        assert len(fields) <= 1
        differing += len(fields)
    assert differing == clinic["differing"] == portal["differing"]
    union = len(emias_seeds.keys() | portal_seeds.keys())
    assert clinic["one_sided"] + portal["one_sided"] >= 0.05 * union
    assert differing >= 0.03 * union


def test_custom_collection_does_not_change_other_collections(world: World) -> None:
    built_in = build_world(400, 5, TODAY)
    assert built_in.emias == {name: seeds for name, seeds in world.emias.items() if name != "prescriptions"}
    assert build_world(400, 5, TODAY, load_collections(EXAMPLES)) == world


VALID_FILE = """\
collection: notes
key: [number]
fields:
  number: {type: identifier, emias: number, gosuslugi: Номер, required: true}
"""


def test_minimal_file_is_valid(tmp_path: Path) -> None:
    (tmp_path / "notes.yaml").write_text(VALID_FILE, encoding="utf-8")
    (added,) = load_collections(tmp_path)
    assert (added.collection, added.forms["emias"].key, added.forms["gosuslugi"].key) == (
        "notes",
        ("number",),
        ("Номер",),
    )


@pytest.mark.parametrize(
    ("text", "fragments"),
    [
        (VALID_FILE.replace("identifier", "word"), ("notes.yaml:4", "«word»", "identifier, policy")),
        (VALID_FILE.replace("notes", "visits"), ("notes.yaml:1", "новое имя")),
        (VALID_FILE.replace("[number]", "[other]"), ("notes.yaml:2", "number")),
        (VALID_FILE.replace("required", "needed"), ("notes.yaml:4", "«needed»", "required")),
        (VALID_FILE.replace("emias: number, ", ""), ("notes.yaml:4", "emias")),
        (
            VALID_FILE + "  owner: {type: policy, emias: o, gosuslugi: О, refers: people}\n",
            ("notes.yaml:5", "policies"),
        ),
        (
            VALID_FILE + "  at: {type: date, emias: a, gosuslugi: А, make: {days_ago: 5}}\n",
            ("notes.yaml:5", "days_ago"),
        ),
        (
            VALID_FILE + "  at: {type: code, emias: a, gosuslugi: А, codes: {x: {emias: X}}}\n",
            ("notes.yaml:5", "«x»"),
        ),
        (VALID_FILE + "world: {flow: upwards}\n", ("notes.yaml:5", "emias, gosuslugi, both")),
        (VALID_FILE + "world: {differ: {number: emias}}\n", ("notes.yaml:5", "make")),
        (VALID_FILE + "key: [number]\n", ("notes.yaml:5", "YAML")),
        ("- a\n", ("notes.yaml:1", "collection, kind")),
        ("a: [\n", ("notes.yaml:2", "YAML")),
    ],
)
def test_error_names_the_file_and_line(tmp_path: Path, text: str, fragments: tuple[str, ...]) -> None:
    (tmp_path / "notes.yaml").write_text(text, encoding="utf-8")
    with pytest.raises(CollectionErrors) as raised:
        load_collections(tmp_path)
    assert all(part in str(raised.value) for part in fragments), str(raised.value)


def test_all_errors_in_all_files_are_reported(tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_text(
        VALID_FILE.replace("identifier", "word").replace("[number]", "[]"), encoding="utf-8"
    )
    (tmp_path / "b.yaml").write_text("- 1\n", encoding="utf-8")
    program = [sys.executable, "-m", "medmost_stand.main", "--collections", str(tmp_path)]
    result = subprocess.run(program, capture_output=True, text=True, check=False)
    assert result.returncode == 2
    assert [line.partition(" ")[0] for line in result.stderr.splitlines()[1:]] == [
        "a.yaml:4:",
        "a.yaml:2:",
        "b.yaml:1:",
    ]


async def test_written_configuration_has_a_stage_only_for_a_mapped_kind(tmp_path: Path) -> None:
    added = load_collections(EXAMPLES)
    for mapped in (False, True):
        directory = tmp_path / str(mapped)
        (directory / "kinds").mkdir(parents=True)
        if mapped:
            (directory / "kinds" / "prescription.yaml").touch()
        async with running_simulator(only="emias", added=added, config=directory):
            settings = (directory / "medmost.toml").read_text(encoding="utf-8")
        assert ('prescription = "full"' in settings) is mapped
