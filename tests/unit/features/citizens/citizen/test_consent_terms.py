"""The consent and the withdrawal receipt state what the configuration really does."""

import itertools
import re
from importlib import import_module
from pathlib import Path
from typing import Any, get_args

import pytest

from medmost.config import write_defaults
from medmost.config.defaults import CONSENT_TEMPLATE
from medmost.config.settings import LegalSettings, RetentionSettings
from medmost.config.system_files import with_channels
from medmost.domain.errors import Refused
from medmost.domain.record import Side
from medmost.features.citizens.citizen import consent, presenters
from medmost.features.citizens.citizen.service import CitizenService
from medmost.features.citizens.citizen.sessions import CitizenSession
from medmost.features.citizens.links.consent_terms import GapMonitor, Terms, consequences_of, period
from medmost.features.citizens.links.schemas import RevokeLink
from medmost.features.citizens.links.service import revoke_link
from medmost.features.setup.checks.consents import check_consents
from medmost.i18n.names import Lang
from medmost.systems.settings import Channel
from support.memory.app import MemoryEnv, mappings, memory_env
from support.memory.citizen import citizen_pages, default_terms, operator_app, session_of
from support.memory.patients import ANNA, BORIS, VERA, document, register_patients, result, results

CHANNELS = {
    "policy": ("exchange", "none"),
    "visit": ("exchange", "none", "fer"),
    "result": ("exchange", "none", "remd"),
    "vaccination": ("exchange", "none", "remd"),
    "request": ("exchange", "none", "smev3"),
}
NAMES = {"remd": "РЭМД", "fer": "КУ ФЭР", "smev3": "СМЭВ", "ferzl": "ФЕРЗЛ"}
RECORDS = {
    "ru": {"visit": "к врачу", "result": "анализов", "vaccination": "прививках", "request": "заявления с"},
    "en": {
        "visit": "doctor's",
        "result": "test results",
        "vaccination": "vaccinations",
        "request": "requests",
    },
}
PERIODS = {"ru": ("25 лет", "3 года", "1 год"), "en": ("25 years", "3 years", "1 year")}
LEGAL = LegalSettings(operator="ООО «Мост»", policy_basis="basis 1", booking_basis="basis 2")


def terms_with(channels: dict[str, Any], **changes: Any) -> Terms:
    kinds = tuple(mapping.kind for mapping in with_channels(mappings(), channels).values())
    return default_terms(**{"kinds": kinds, "legal": LEGAL} | changes)


@pytest.mark.parametrize("lang", ["ru", "en"])
def test_consent_matches_every_combination_of_channels(lang: Lang) -> None:
    assert {channel for choices in CHANNELS.values() for channel in choices} == set(get_args(Channel))
    documents, journal, decisions = PERIODS[lang]
    for *choices, ferzl in itertools.product(*CHANNELS.values(), (False, True)):
        channels = dict(zip(CHANNELS, choices, strict=True))
        terms = terms_with(channels, ferzl=ferzl)
        enabled = {name for name in NAMES if name in choices or (name == "ferzl" and ferzl)}
        read = consent.document(lang, terms)
        records, recipients, continues, retained = (
            lines for is_list, lines in presenters.paragraphs(read.text) if is_list
        )
        assert set(read.scope.recipients) == enabled, channels
        assert len(recipients) == 2 + len(enabled), channels
        for name, title in NAMES.items():
            assert (title in " ".join(recipients)) == (title in read.text) == (name in enabled), channels
        to_remd = next((line for line in recipients if "РЭМД" in line), "")
        for kind, label in RECORDS[lang].items():
            (line,) = (line for line in records if label in line)
            is_stored_only = bool(re.search("не передаются|not sent", line))
            assert is_stored_only == (channels[kind] == "none"), channels
            is_postponed = is_stored_only and kind == "vaccination" and "remd" in enabled
            assert bool(re.search("пока не передаются|not sent yet", line)) == is_postponed, channels
            assert (kind in read.scope.sent) == (is_postponed or not is_stored_only), channels
            assert bool(re.search("ФЭР|FER", line)) == (channels[kind] == "fer"), channels
            assert (label in to_remd) == (is_postponed or channels[kind] == "remd"), channels
        assert [("РЭМД" in line) for line in retained if documents in line] == [True] * ("remd" in enabled)
        assert all(any(text in line for line in retained) for text in (journal, decisions))
        assert len(retained) == 4 + len(enabled & {"remd", "fer"}), channels
        bases = [
            line for line in continues if not re.match("отмена или удаление|canceling or removing", line)
        ]
        sends_records = any(channels[kind] not in ("none", "fer") for kind in RECORDS[lang])
        assert len(continues) - len(bases) == sends_records, channels
        assert [line[-7:] for line in bases] == ["basis 1", "basis 2"][: 1 + ("fer" in enabled)]
        assert bool(re.search("без передачи|without sending", continues[0])) == (channels["policy"] == "none")
        receipt = consequences_of(terms)[lang]
        assert (receipt.continues, receipt.retained) == (continues, retained)
        for name in ("remd", "ferzl"):
            assert (NAMES[name] in " ".join(receipt.stops)) == (name in enabled), channels


def test_consent_states_the_controller_version_and_configured_retention() -> None:
    read = consent.document(
        "ru", terms_with({"result": "remd"}, keep=RetentionSettings(documents=3652, journal=90))
    )
    assert all(text in read.text for text in ("ООО «Мост»", read.version, "10 лет", "90 дней"))
    assert "25 лет" not in read.text
    assert [period(days, "ru") for days in (1, 22, 111, 366, 4018, 7670)] == [
        "1 день",
        "22 дня",
        "111 дней",
        "1 год",
        "11 лет",
        "21 год",
    ]


async def findings(env: MemoryEnv, terms: Terms) -> dict[str, str]:
    found = await env.database.read(lambda tx: check_consents(tx, terms))
    return {item.code: item.en for item in found}


async def agree(pages: CitizenService, session: CitizenSession) -> None:
    await pages.accept_consent(session, 0, pages.document("ru").sha256, "ru")


async def unlinked_anna(env: MemoryEnv) -> CitizenSession:
    env.emias.put("policy", document("policy", Side.EMIAS, policy_number=ANNA))
    await env.synchronize()
    return session_of(env, ANNA, "1001")


async def test_edited_template_is_used_and_its_version_is_recorded(tmp_path: Path) -> None:
    write_defaults(tmp_path / "config")
    file = tmp_path / "config/templates/consent.yaml"
    original = file.read_text(encoding="utf-8").replace('"2026-12-1"', '"7"')
    file.write_text(
        original.replace("Отказ от согласия", "Пункт юриста. Отказ от согласия"), encoding="utf-8"
    )
    async with memory_env(tmp_path) as env:
        anna = await unlinked_anna(env)
        pages = citizen_pages(env, file=file, legal=LEGAL)
        await agree(pages, anna)
        assert await findings(env, pages.terms) == {}
        file.write_text(original, encoding="utf-8")
        assert "Пункт юриста" not in pages.document("ru").text
        _, link, text = await pages.consent_record(anna, 0)
        assert (link.consent["version"], "Пункт юриста" in text) == ("7", True)
        assert list(await findings(env, pages.terms)) == ["MM-LINK-VERSION"]
        assert list(await findings(env, default_terms())) == ["MM-LINK-BASIS"]


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("{recipients}", "никто"),
        ("{retained}", "{retained} {retaned}"),
        ("{period} со дня", "год со дня"),
        ("stops_remd:", "stops_remb:"),
        ('"2026-12-1"', "draft"),
        ("ru:\n", "ru: [\n"),
    ],
)
async def test_invalid_template_prevents_linking_but_not_withdrawal(
    tmp_path: Path, old: str, new: str
) -> None:
    file = tmp_path / "consent.yaml"
    async with memory_env(tmp_path) as env:
        anna = await unlinked_anna(env)
        pages = citizen_pages(env, file=file, legal=LEGAL)
        await agree(pages, anna)
        file.write_text(CONSENT_TEMPLATE.read_text(encoding="utf-8").replace(old, new), encoding="utf-8")
        assert "consent.yaml, line " in (await findings(env, pages.terms))["MM-LINK-TEMPLATE"]
        with pytest.raises(Refused, match="MM-LINK-CLOSED"):
            pages.document("en")
        await pages.withdraw(anna, 0)
        assert len(await pages.receipts(anna)) == 1


async def test_new_recipient_is_reported_until_the_consents_name_it(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        anna = session_of(env, ANNA, "1001")
        before = citizen_pages(env, legal=LEGAL)
        await agree(before, anna)
        assert await findings(env, before.terms) == {}
        after = citizen_pages(env, legal=LEGAL, ferzl=True)
        gaps = (await findings(env, after.terms))["MM-LINK-RECIPIENT"]
        assert gaps.endswith("3 (ФЕРЗЛ: 3); online: 1, on paper: 2")
        assert [item["count"] for item in await env.database.read(GapMonitor(after.terms).attention)] == [3]
        (view,) = presenters.choices_of(await after.choices(anna), "ru", after.terms)
        assert (view.unnamed, view.updatable) == ("ФЕРЗЛ", True)

        link_id = (await after.consent_record(anna, 0))[1].id
        await agree(after, anna)
        _, link, text = await after.consent_record(anna, 0)
        assert (link.id, link.consent["previous"]["recipients"], "ФЕРЗЛ" in text) == (link_id, [], True)
        assert (await findings(env, after.terms))["MM-LINK-RECIPIENT"].endswith("online: 0, on paper: 2")
        on_paper = LegalSettings(operator="Стенд", policy_basis="basis", paper_recipients=("ferzl",))
        assert await findings(env, default_terms(legal=on_paper, ferzl=True)) == {}


async def test_upgrade_distinguishes_online_from_paper_consents(tmp_path: Path) -> None:
    migration = next(Path(consent.__file__).parents[3].glob("store/migrations/versions/*_citizen_reports.py"))
    statement = import_module(f"medmost.store.migrations.versions.{migration.stem}").MARK_ONLINE_CONSENTS
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        await agree(citizen_pages(env), session_of(env, ANNA, "1001"))
        await env.database.write(lambda tx: tx.execute("UPDATE link SET recipients = NULL"))
        await env.database.write(lambda tx: tx.execute(statement))
        gaps = (await findings(env, default_terms(ferzl=True)))["MM-LINK-RECIPIENT"]
        assert gaps.endswith("online: 1, on paper: 2")


async def test_receipt_outlasts_new_settings_and_a_new_link(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        anna = await unlinked_anna(env)
        pages = citizen_pages(env, legal=LEGAL)
        await agree(pages, anna)
        await pages.withdraw(anna, 0)
        later = citizen_pages(env, legal=LegalSettings(operator="Другой", policy_basis="basis 3"))
        _, link, text = await later.consent_record(anna, 0)
        assert (link.state, "ООО «Мост»" in text) == ("revoked", True)
        await agree(later, anna)
        (receipt,) = await later.receipts(anna)
        assert (receipt.number, receipt.consequences["en"].operator) == (ANNA, "ООО «Мост»")
        assert receipt.consequences["ru"].continues[0].endswith("basis 1")
        assert await later.receipts(session_of(env, ANNA, "1002")) == []


async def test_withdrawal_by_an_operator_has_an_accurate_receipt(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        pages = citizen_pages(env)
        anna = session_of(env, ANNA)
        await revoke_link(operator_app(env, tmp_path), RevokeLink(1))
        assert len(await pages.receipts(anna)) == 1
        env.emias.put("result", result(ANNA, "d-1"))
        env.emias.put(
            "policy",
            document("policy", Side.EMIAS, **holder_identity(anna), policy_number=ANNA, phone="+79990001122"),
            env.emias.refs("policy")[0],
        )
        await env.synchronize()
        assert results(env, Side.GOSUSLUGI) == []
        (copy,) = (await pages.export(anna))["policies"]
        assert (copy["consent"], copy["records"]) == (None, [])
        assert [record["gosuslugi"]["phone"] for record in copy["policy_records"]] == ["+79990001122"]


def holder_identity(session: CitizenSession) -> dict[str, Any]:
    assert session.account is not None
    return {name: getattr(session.account.holders[0], name) for name in ("last_name", "snils", "birth_date")}


async def test_export_omits_a_policy_that_is_not_certainly_the_citizens(tmp_path: Path) -> None:
    async with memory_env(tmp_path) as env:
        await register_patients(env)
        pages = citizen_pages(env)
        assert len((await pages.export(session_of(env, BORIS, "1002")))["policies"]) == 1
        for session in (
            session_of(env, BORIS, "1002", verified=False),
            session_of(env, BORIS, "1002", **holder_identity(session_of(env, VERA))),
            session_of(env, BORIS, "1002", birth_date=None, snils=None),
        ):
            assert (await pages.export(session))["policies"] == []
