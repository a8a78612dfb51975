"""The operation that runs all diagnostic checks and collects their findings."""

import asyncio
from collections.abc import Iterator
from functools import partial

from medmost.app import App
from medmost.auth.roles import RIGHTS, Right, Role
from medmost.auth.store import list_accounts
from medmost.config import Config
from medmost.config.file_changes import changed_files
from medmost.config.system_files import systems_of
from medmost.domain import routes
from medmost.features.administration.journal.anchoring import check_anchoring
from medmost.features.administration.keys.secret_reload import check_secrets
from medmost.features.citizens.links.consent_terms import terms_of
from medmost.features.daily_work.notifications.service import check_duty, check_hosts
from medmost.features.federal.documents.dictionaries import store as dictionaries
from medmost.features.setup.checks.access import check_broker, check_client_certificates
from medmost.features.setup.checks.bookable import check_booking
from medmost.features.setup.checks.clinic_api import check_clinic_api
from medmost.features.setup.checks.connectivity import check
from medmost.features.setup.checks.consents import (
    check_consents,
    check_expiring_consents,
    check_recreated_links,
    check_request_basis,
)
from medmost.features.setup.checks.federal_services import check_services
from medmost.features.setup.checks.findings import general_finding
from medmost.features.setup.checks.merging import merge_warnings
from medmost.features.setup.checks.schemas import CheckedSystems, CheckFinding, CheckSystems
from medmost.features.setup.checks.sendable import check_sending
from medmost.features.setup.checks.sign_in import check_sign_in
from medmost.features.setup.checks.standbys import check_standbys
from medmost.i18n.names import kind_label, system_label
from medmost.i18n.routes import describe_stall, route_advice
from medmost.mapping.restrictions import ASSIGNING_DICTIONARIES
from medmost.operations.progress import Progress
from medmost.store.controls import drift, mapping_versions
from medmost.store.history import lost_webhooks, streaks
from medmost.store.transaction import Transaction
from medmost.systems.adapter.definition.capabilities import limits_of
from medmost.systems.adapter.definition.language import SystemFile
from medmost.systems.http.repeats import without_repeats
from medmost.translation import Message, join, verbatim
from medmost.translation import gettext as _

CHECK_STEPS = 3
"""Both systems, the federal services and the installation itself."""


async def check_systems(app: App, _request: CheckSystems, progress: Progress) -> CheckedSystems:
    """Check both systems and the installation, and return the findings with recommended actions."""
    with without_repeats():  # a repeated request would hide its error
        return await _check_systems(app, progress)


async def _check_systems(app: App, progress: Progress) -> CheckedSystems:
    environment = app.config.environment.name
    progress("check", 0, CHECK_STEPS)
    report = await check(
        app.context.mappings, app.systems, environment=environment, subscribe=app.subscribe, limits=True
    )
    inapplicable = {
        (code, side)
        for side, system in systems_of(app.config).items()
        for code in _inapplicable_codes(system)
    }
    report.findings = [
        finding
        for finding in report.findings
        if finding.severity == "problem" or (finding.code, finding.system) not in inapplicable
    ]
    report.findings += unsupported_guarantees(app.config)
    report.findings += await check_clinic_api(app)
    progress("check", 1, CHECK_STEPS)
    report.findings += await check_services(app)
    report.findings += await check_booking(app)
    report.findings += await check_sending(app)
    report.findings += check_client_certificates(app.config)
    report.findings += await check_sign_in(app)
    report.findings += await app.database.read(_locked_accounts)
    report.findings += await app.database.read(partial(_missing_reviewer, app=app))
    report.findings += await app.database.read(_stalled_routes)
    report.findings += await app.database.read(partial(_lost_webhooks, now=app.context.clock.now()))
    report.findings += await check_broker(app.config)
    progress("check", 2, CHECK_STEPS)
    report.findings += await app.database.read(partial(_mapping_findings, app=app))
    report.findings += await check_anchoring(app)
    report.findings += await check_secrets(app)
    report.findings += check_hosts(app)
    report.findings += await check_duty(app)
    report.findings += await check_standbys(app)
    terms = terms_of(app.config, app.context.mappings)
    report.findings += await app.database.read_long(partial(check_consents, terms=terms))
    report.findings += check_request_basis(terms)
    report.findings += await app.database.read_long(partial(check_recreated_links, cipher=app.context.cipher))
    report.findings += await app.database.read_long(partial(check_expiring_consents, context=app.context))
    report.findings += await app.database.read(partial(_in_person_findings, app=app))
    if not app.config.legal.operator:
        report.findings.append(
            CheckFinding.create(
                code="MM-LINK-CLOSED",
                severity="warning",
                system="",
                kind="",
                message=_("citizens cannot link a policy: the consent does not name a data controller"),
                todo=_("set the data controller's name and address in legal.operator"),
            )
        )
    if changed := await asyncio.to_thread(changed_files, app.config):
        message = _("these files have changed since medmost started, and were not checked: {files}")
        todo = _("restart medmost to apply the changes, and run the check again")
        report.findings.append(
            general_finding("MM-CHECK-RESTART", message.format(files=", ".join(changed)), "warning", todo)
        )
    return CheckedSystems(report.healthy, merge_warnings(report.findings))


def _locked_accounts(tx: Transaction) -> list[CheckFinding]:
    names = ", ".join(user.name for user in list_accounts(tx) if user.is_locked and user.disabled_at is None)
    message = _(t"accounts that are locked, because only a clerk can be limited to a clinic: {names}")
    todo = _("run medmost user role NAME ROLE --organization all, or make the user a clerk")
    return [general_finding("MM-USER-CLINIC", message, "warning", todo)] if names else []


def _missing_reviewer(tx: Transaction, app: App) -> list[CheckFinding]:
    roles = {Role(user.role) for user in list_accounts(tx) if user.is_active}
    if app.context.mappings.keys().isdisjoint(("result", "vaccination")) or any(
        Right.VALUES in RIGHTS[role] for role in roles
    ):
        return []
    message = _("no active user can review the records that a doubt holds")
    return [general_finding("MM-CHECK-REVIEWER", message, "warning", _("add an operator or a shift lead"))]


def _stalled_routes(tx: Transaction) -> list[CheckFinding]:
    """Return a warning for each stalled route, except sign-ins, which have their own check."""
    stalled = {(streak.route.name, streak.route.system, streak.code) for streak in streaks.stalled(tx)}
    findings = []
    for name, system, code in sorted(stalled):
        if name is not routes.RouteName.SIGN_IN:
            title = Message(describe_stall(name, system, "ru"), describe_stall(name, system, "en"))
            message = verbatim("{title} ({code})").format(title=title, code=code)
            findings.append(general_finding("MM-CHECK-ROUTE", message, "warning", route_advice(name, code)))
    return findings


def _lost_webhooks(tx: Transaction, now: float) -> list[CheckFinding]:
    message = _("{system}: polls keep finding changes that no webhook announced, so changes arrive late")
    return [
        CheckFinding.create(
            code="MM-CHECK-WEBHOOKS",
            severity="warning",
            system=system,
            kind="",
            message=message.format(system=system_label(system)),
            todo=_("check console.public_url, the proxy and the webhook secret"),
        )
        for system in lost_webhooks.lost_since(tx, now)
    ]


def _inapplicable_codes(system: SystemFile) -> Iterator[str]:
    """Yield the codes of findings about features that the system does not have."""
    if system.webhooks is None:
        yield "MM-CHECK-WEBHOOKS"
    if system.login.by in ("none", "basic", "fixed token"):
        yield "MM-CHECK-TOKEN"


def unsupported_guarantees(config: Config) -> list[CheckFinding]:
    """Return a warning for each configured system, with a line for each guarantee that it cannot support.

    The result is empty for the built-in system definitions.
    """
    return [
        CheckFinding.create(
            code="MM-CHECK-PROMISE",
            severity="warning",
            system=side.value,
            kind="",
            message=verbatim("{title}: {reason}").format(title=system.title, reason=join("\n", limits)),
            todo=_("this is a limitation of the system; `medmost system try` lists what it supports"),
        )
        for side, system in systems_of(config).items()
        if (limits := list(limits_of(system)))
    ]


def _in_person_findings(tx: Transaction, app: App) -> list[CheckFinding]:
    """Return a warning if the tests of the withheld services cannot be identified."""
    missing = [oid for oid in ASSIGNING_DICTIONARIES if oid not in dictionaries.loaded(tx)]
    if "result" not in app.context.mappings or not missing:
        return []
    message = _(
        "medmost cannot withhold a result that has only the code of a test or a study, "
        "because these dictionaries are not loaded: {oids}"
    )
    return [
        CheckFinding.create(
            code="MM-CHECK-IN-PERSON",
            severity="warning",
            system="",
            kind="result",
            message=message.format(oids=", ".join(missing)),
            todo=verbatim("medmost dictionaries load"),
        )
    ]


def _mapping_findings(tx: Transaction, app: App) -> list[CheckFinding]:
    """Return warnings for mapping changes that await approval and for fields affected by schema drift."""
    pending_mappings = [
        CheckFinding.create(
            code="MM-CHECK-MAPPING",
            severity="warning",
            system="",
            kind=kind,
            message=_(t"a mapping has changed and is awaiting approval: {kind_label(kind)}"),
            todo=_("medmost mapping diff, then medmost mapping apply"),
        )
        for kind in mapping_versions.in_state(tx, "waiting")
    ]
    held_fields = [
        CheckFinding.create(
            code="MM-CHECK-DRIFT",
            severity="warning",
            system=item.system,
            kind=item.kind,
            message=_(
                "{kind_name}: {title} is held because the system now returns it in a different format"
            ).format(
                kind_name=kind_label(item.kind), title=app.context.kind(item.kind).field_title(item.field)
            ),
            todo=verbatim("medmost mapping drift"),
        )
        for item in drift.active(tx)
        if item.risk == "breaking"
    ]
    cleared_fields = [
        CheckFinding.create(
            code="MM-DRIFT-EMPTY",
            severity="warning",
            system=item.system,
            kind=item.kind,
            message=_("{kind_name}: {title} is cleared more often than before, and the copies follow").format(
                kind_name=kind_label(item.kind), title=app.context.kind(item.kind).field_title(item.field)
            ),
            todo=verbatim("medmost mapping drift"),
        )
        for item in drift.active(tx)
        if item.what == "empty"
    ]
    return pending_mappings + held_fields + cleared_fields
