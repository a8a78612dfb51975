"""Values that a clinic's system has no field for are derived for the document, unless they are uncertain."""

import json
from functools import partial
from pathlib import Path

import pytest
from msgspec.structs import replace

from medmost.features.federal.documents.drafts import _with_policy_type
from medmost.store.channels import documents
from support.documents.clinic import DOCTOR, clinic, deliver, record, restart, sign_all, waiting
from support.fakes.remd import Register

ENP = "7793499769073958"
NO_PARTS = dict.fromkeys(("doctor_last_name", "doctor_first_name", "doctor_patronymic"))
UNCERTAIN = ("Петрова А. И.", "Анна Петрова", "Анна Ивановна Петрова", "Анна Ивановна Рабинович")


async def test_only_a_name_that_ends_with_a_patronymic_is_split(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        for number, name in enumerate((*UNCERTAIN, "Петрова Анна Ивановна")):
            env.emias.put(
                "result", record("result", document_id=f"LAB-{number}", doctor_name=name, **NO_PARTS)
            )
        await deliver(env)
        (document,) = await waiting(env)
        file = document.contents.file.decode()
        assert "<family>Петрова</family>" in file
        assert "<given>Анна</given>" in file
        await sign_all(env, tmp_path)
        assert (len(register.cards), await waiting(env)) == (1, [])


async def test_doctor_is_found_by_a_snils_with_separators(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        env.emias.put("result", record("result", doctor_snils="087-654-303 00"))
        await deliver(env)
        count = partial(documents.count_to_sign, cipher=env.context.cipher, snils="08765430300")
        assert await env.database.read(count) == 1


async def test_document_that_release_0_11_0_stored_with_separators_reaches_its_doctor(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        env.emias.put("result", record("result", doctor_snils="087-654-303 00"))
        await deliver(env)
        (document,) = await waiting(env)
        cipher = env.context.cipher
        released = replace(document, contents=replace(document.contents, doctor="087-654-303 00"))
        await env.database.write(partial(documents.delete, ids=[document.id]))
        released = await env.database.write(partial(documents.add, cipher=cipher, document=released))
        await restart(env, tmp_path)
        assert await waiting(env) == [replace(document, id=released.id)]
        assert await env.database.read(partial(documents.count_to_sign, cipher=cipher, snils=DOCTOR)) == 1


async def test_separate_fields_take_precedence(tmp_path: Path) -> None:
    async with clinic(tmp_path) as env:
        env.emias.put(
            "result", record("result", doctor_name="Петрова Анна Ивановна", doctor_last_name="Зверев")
        )
        await deliver(env)
        (document,) = await waiting(env)
        assert "<family>Зверев</family>" in document.contents.file.decode()


async def test_fields_that_a_mapping_removes_do_not_stop_a_document(tmp_path: Path) -> None:
    overlay = tmp_path / "kinds"
    overlay.mkdir()
    for kind, names in {"result": ["device", "cancel_reason", *NO_PARTS], "policy": ["policy_type"]}.items():
        fields = [{"name": name, "emias": None} for name in names]
        (overlay / f"{kind}.yaml").write_text(json.dumps({"extends": kind, "sample": None, "fields": fields}))
    async with clinic(tmp_path, overlay=overlay) as env:
        env.emias.put(
            "policy", record("policy", policy_number=ENP, snils="18667042707", last_name="Владимова")
        )
        await env.synchronize()
        await env.link(ENP)
        doctor = {"doctor_name": "Петрова Анна Ивановна", **NO_PARTS}
        env.emias.put("result", record("result", policy_number=ENP, device=None, **doctor))
        await deliver(env)
        assert len(await waiting(env)) == 1


@pytest.mark.parametrize(
    ("number", "stated", "expected"),
    [
        (ENP, None, "single"),
        ("012345678", None, "temporary"),
        ("7793499769073959", None, None),
        (ENP, "old", "old"),
    ],
)
def test_missing_policy_type_follows_from_the_number(
    number: str, stated: str | None, expected: str | None
) -> None:
    assert _with_policy_type({"policy_number": number, "policy_type": stated})["policy_type"] == expected
