"""Editions, dates and certificates are checked before a doctor's signature is used."""

from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from medmost.domain.errors import Refused
from medmost.domain.record import Side
from medmost.features.federal.documents import signing_queue
from medmost.features.federal.documents.cda.editions import BUILTIN_EDITIONS_DIR, load_editions
from medmost.features.federal.documents.dictionaries.loader import import_dictionary
from medmost.features.federal.documents.dictionaries.model import Dictionary
from medmost.features.federal.documents.drafts import DraftBuilder
from medmost.features.federal.documents.edition_choice import KINDS_OF_DOCUMENTS, SHOWN_ON_PORTAL
from medmost.features.federal.documents.remd import blocked_organizations
from medmost.features.federal.documents.visibility import visibility_warnings
from medmost.store.records import pairs
from medmost.systems.signing.signer import Ecdsa, make_signer
from support.documents.clinic import (
    DOCTOR,
    DRAFTS,
    clinic,
    deliver,
    record,
    restart,
    sign,
    sign_all,
    signature,
    waiting,
)
from support.documents.samples import EDITIONS
from support.fakes.remd import Register
from support.memory.app import ManualClock, MemoryEnv
from support.signing_keys import ecdsa_files

pytestmark = pytest.mark.slow

DAY = 86_400


async def load(env: MemoryEnv, oid: str, columns: list[str], rows: list[list[str]]) -> None:
    dictionary = Dictionary(oid, "12.96", "Электронные медицинские документы", columns, rows)
    await env.database.write(lambda tx: import_dictionary(tx, env.context, dictionary, "anna"))


async def load_kinds(env: MemoryEnv, **editions: tuple[str, str, str]) -> None:
    """Load 11.1520 with rows such as `e186=(shown, start, end)`."""
    rows = [[name[1:], name, *values] for name, values in editions.items()]
    await load(env, KINDS_OF_DOCUMENTS, ["ID", "NAME", "SHOW_PATIENT", "START_DATE", "END_DATE"], rows)


async def warnings(env: MemoryEnv, drafts: DraftBuilder, kind: str) -> list[str]:
    return [
        item["en"] for item in await env.database.read(lambda tx: visibility_warnings(tx, drafts, [kind]))
    ]


VISIBLE = ("Да", "01.01.2022", "")
HIDDEN = ("Нет", "01.01.2022", "")


@pytest.mark.parametrize(
    ("newest", "previous", "portal", "expected", "warns"),
    [
        (HIDDEN, VISIBLE, None, "75", False),
        (VISIBLE, VISIBLE, None, "186", False),
        (HIDDEN, VISIBLE, "Да", "186", False),
        (VISIBLE, VISIBLE, "Нет", "75", False),
        (HIDDEN, HIDDEN, None, "186", True),
        (HIDDEN, ("Да", "01.01.2022", "01.07.2025"), None, "186", True),
        (("Да", "01.01.2030", ""), HIDDEN, None, "75", True),
    ],
)
async def test_newest_registrable_and_shown_edition_is_chosen(
    tmp_path: Path, newest: tuple, previous: tuple, portal: str | None, expected: str, warns: bool
) -> None:
    async with clinic(tmp_path, editions={}) as env:
        await load_kinds(env, e186=newest, e75=previous, e174=VISIBLE)
        if portal:
            await load(env, SHOWN_ON_PORTAL, ["id", "doc_kind", "doc_visible"], [["1", "186", portal]])
        env.emias.put("result", record("result"))
        await deliver(env)
        assert [document.edition for document in await waiting(env)] == [expected]
        messages = await warnings(env, DraftBuilder(env.context, EDITIONS), "result")
        assert [f"edition {expected}" in text for text in messages] == [True] * warns


async def test_next_version_stays_in_the_registered_edition(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path), editions={}) as env:
        register.connect(env)
        await load_kinds(env, e186=HIDDEN, e75=VISIBLE)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        await load_kinds(env, e186=VISIBLE, e75=VISIBLE)
        env.emias.edit("result", ref, conclusion="Исправлено")
        await deliver(env)
        assert [(document.edition, document.version) for document in await waiting(env)] == [("75", 2)]


async def test_signed_file_that_predates_its_edition_is_replaced(tmp_path: Path) -> None:
    clock = ManualClock()
    editions = {"result": ["186"]}
    async with clinic(tmp_path, clock=clock, editions=editions) as env:
        env.emias.put("result", record("result"))
        await deliver(env)
        (first,) = await waiting(env)
        await sign_all(env, tmp_path)
        clock.at += 3 * DAY
        start = datetime.fromtimestamp(clock.at - DAY, UTC)
        await load_kinds(env, e186=("Да", f"{start:%d.%m.%Y}", ""), e170=VISIBLE)
        register = Register()
        register.connect(env)
        await restart(env, tmp_path, remd=register.at(tmp_path), editions=editions)
        assert register.cards == {}
        (second,) = await waiting(env)
        assert (second.edition, second.made_at > first.made_at) == ("186", True)


async def test_custom_header_keeps_its_edition_and_cannot_backdate_a_document(tmp_path: Path) -> None:
    (tmp_path / "own").mkdir()
    header = (BUILTIN_EDITIONS_DIR / "header.xml").read_text().replace("document.created", "document.at")
    (tmp_path / "own" / "header.xml").write_text(header)
    async with clinic(tmp_path) as env:
        drafts = DraftBuilder(env.context, load_editions(tmp_path / "own"))
        await load_kinds(env, e186=("Нет", "28.08.2023", ""), e75=VISIBLE)
        assert "Edition 75 is visible" in (await warnings(env, drafts, "result"))[0]
        env.emias.put("result", record("result", issued_at="2022-03-02T10:00:00+03:00"))
        await deliver(env)
        previews = await env.database.read(lambda tx: drafts.previews(tx, pairs.latest_ids(tx, "result", 1)))
        assert [problem.en for draft in previews.values() for problem in draft.problems] == [
            "edition 186 cannot be used for this date: it is valid from 2023-08-28"
        ]


async def test_waiting_document_keeps_its_date(tmp_path: Path) -> None:
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock) as env:
        env.emias.put("result", record("result"))
        await deliver(env)
        (first,) = await waiting(env)
        clock.at += 3 * DAY
        signed = await sign(env, first, await signature(tmp_path, first.contents.file))
        await deliver(env)
        assert (signed.uid, await waiting(env)) == (first.uid, [])


async def signed_with(directory: Path, file: bytes, start: float, valid_until: float) -> bytes:
    period = datetime.fromtimestamp(start, UTC), datetime.fromtimestamp(valid_until, UTC)
    return await make_signer("ecdsa", *map(str, ecdsa_files(directory, DOCTOR, period))).sign_cms(file)


async def test_certificate_newer_than_the_document_gets_a_new_file(tmp_path: Path) -> None:
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock) as env:
        env.emias.put("result", record("result"))
        await deliver(env)
        (first,) = await waiting(env)
        clock.at += 3 * DAY
        period = clock.at - DAY, clock.at + DAY
        assert await sign(env, first, await signed_with(tmp_path, first.contents.file, *period)) is None
        await deliver(env)
        (second,) = await waiting(env)
        assert second.contents.file != first.contents.file
        assert await sign(env, second, await signed_with(tmp_path, second.contents.file, *period))


async def test_expired_certificate_and_foreign_algorithm_are_rejected(tmp_path: Path) -> None:
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock) as env:
        env.emias.put("result", record("result"))
        await deliver(env)
        (document,) = await waiting(env)
        expired = await signed_with(tmp_path, document.contents.file, clock.at - DAY, clock.at - 1)
        with pytest.raises(Refused, match=r"certificate is valid from|сертификат действует"):
            await sign(env, document, expired)
        ecdsa = await signature(tmp_path, document.contents.file)
        with pytest.raises(Refused, match=r"GOST|ГОСТ"):
            await signing_queue.sign(
                env.database, env.context, document, ecdsa, "anna", drafts=DRAFTS[env.engine], gost_only=True
            )
        assert await waiting(env) == [document]


async def test_no_signature_is_requested_while_the_organization_certificate_is_expired(
    tmp_path: Path,
) -> None:
    async with clinic(tmp_path) as env:
        now = datetime.now(UTC)
        expired = Ecdsa(*map(str, ecdsa_files(tmp_path, valid=(now - timedelta(9), now - timedelta(1)))))
        env.engine.deliverers[Side.GOSUSLUGI].system._channels["result"]._signer = expired
        env.emias.put("result", record("result"))
        await deliver(env)
        assert (await waiting(env), await env.states("result")) == ([], {"behind": 1})


@pytest.mark.parametrize("respell", [str.upper, lambda text: text.replace("-", ""), "URN:UUID:{}".format])
async def test_rejection_is_recognized_in_any_spelling_of_its_ids(tmp_path: Path, respell) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        ((uid, (message, _)),) = register.cards.items()
        await register.send_result(respell(uid), respell(message), "VALIDATION_ERROR", "Ошибка")
        assert await env.states("result") == {"refused": 1}


@pytest.mark.parametrize(
    ("code", "text", "blocks"),
    [("VALIDATION_ERROR", "Организация не привязана к РМИС", True), ("NO_ORG_ON_DATE", "Нет на дату", False)],
)
async def test_only_errors_of_the_whole_organization_block_it(
    tmp_path: Path, code: str, text: str, blocks: bool
) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work(code, text)
        assert bool(await env.database.read(blocked_organizations.active_blocks)) == blocks


async def test_cancellation_in_edition_75_is_left_to_an_operator(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path), editions={"result": ["75"]}) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        env.emias.edit("result", ref, status="CANCELLED")
        await deliver(env)
        rows = await env.database.read(
            lambda tx: env.context.load_pairs(tx, pairs.latest_ids(tx, "result", 1))
        )
        assert ["MM-DOC-CANCEL" in str(row.pair.rejection) for row in rows.values()] == [True]
