"""Pauses, backups, and whether both systems answer."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from medmost.app import App
from medmost.config import Config
from medmost.config.system_files import systems_of
from medmost.features.checks.connectivity import check
from medmost.features.checks.federal_services import check_services
from medmost.features.checks.schemas import CheckedSystems, CheckFinding, CheckSystems
from medmost.features.journal.anchoring import check_anchoring
from medmost.features.keys.secret_reload import check_secrets
from medmost.features.notifications.service import check_hosts
from medmost.i18n.names import kind_name
from medmost.store.controls import drift, mapping_versions
from medmost.store.transaction import Transaction
from medmost.systems.adapter.definition.capabilities import limits_of
from medmost.systems.adapter.definition.language import SystemFile


async def check_systems(app: App, _: CheckSystems) -> CheckedSystems:
    """Asks both systems now. Returns what was found, and what to do about it."""
    environment = app.config.environment.name
    report = await check(
        app.context.mappings, app.systems, environment=environment, subscribe=app.subscribe, limits=True
    )
    needless = {(code, side) for side, system in systems_of(app.config).items() for code in _needless(system)}
    report.findings = [
        one for one in report.findings if one.severity == "problem" or (one.code, one.system) not in needless
    ]
    report.findings += not_promised(app.config)
    report.findings += await check_services(app)
    report.findings += await app.database.read(partial(_standing, app=app))
    report.findings += await check_anchoring(app)
    report.findings += await check_secrets(app)
    report.findings += check_hosts(app)
    if not app.config.legal.operator:
        report.findings.append(
            CheckFinding(
                code="MM-LINK-CLOSED", severity="warning", system="", kind="",
                ru="граждане не могут подключить полис: согласие не называет оператора",
                en="citizens cannot link a policy: the consent names no operator",
                todo_ru="впишите наименование и адрес оператора: legal.operator",
                todo_en="write the operator's name and address: legal.operator",
            )
        )  # fmt: skip
    return CheckedSystems(report.healthy, report.findings)


def _needless(system: SystemFile) -> Iterator[str]:
    """Yields codes of findings about what the system does not have at all."""
    if system.webhooks is None:
        yield "MM-CHECK-WEBHOOKS"
    if system.login.by in ("none", "basic", "fixed token"):
        yield "MM-CHECK-TOKEN"


def not_promised(config: Config) -> list[CheckFinding]:
    """What medmost cannot promise with the systems at the two sides; nothing with the shipped ones."""
    return [
        CheckFinding(
            code="MM-CHECK-PROMISE", severity="warning", system=side.value, kind="",
            ru=f"{system.title.ru}: {ru}", en=f"{system.title.en}: {en}",
            todo_ru="так устроена система: учтите это в работе; "
                    "что она выполняет, показывает medmost system try",
            todo_en="the system is made so: allow for it; `medmost system try` shows what it keeps",
        )
        for side, system in systems_of(config).items()
        for ru, en in limits_of(system)
    ]  # fmt: skip


def _standing(tx: Transaction, app: App) -> list[CheckFinding]:
    """A changed mapping that waits for a person, and fields held as their system shows them otherwise."""
    waiting = [
        CheckFinding(
            code="MM-CHECK-MAPPING", severity="warning", system="", kind=kind,
            ru=f"изменилась таблица полей и ждёт согласия: {kind_name(kind, 'ru')}",
            en=f"a mapping has changed and waits for approval: {kind_name(kind, 'en')}",
            todo_ru="medmost mapping diff, затем medmost mapping apply",
            todo_en="medmost mapping diff, then medmost mapping apply",
        )
        for kind in mapping_versions.known(tx, "waiting")
    ]  # fmt: skip
    held = [
        CheckFinding(
            code="MM-CHECK-DRIFT", severity="warning", system=one.system, kind=one.kind,
            ru=f"{kind_name(one.kind, 'ru')}: поле «{app.context.kind(one.kind).title_of(one.field, 'ru')}» "
               "задержано, "
            "система показывает его иначе",
            en=f"{kind_name(one.kind, 'en')}: {app.context.kind(one.kind).title_of(one.field, 'en')} is "
               "held, "
            "its system shows it in another way",
            todo_ru="medmost mapping drift", todo_en="medmost mapping drift",
        )
        for one in drift.standing(tx)
        if one.risk == "breaking"
    ]  # fmt: skip
    return waiting + held
