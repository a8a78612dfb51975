"""Assembly of the simulated Gosuslugi: its components, route table and authentication."""

import uuid

from aiohttp import web

from medmost_stand.activity.task import ActivityScheduler
from medmost_stand.activity.user_writes import UserWriter
from medmost_stand.activity.users import UserActivity
from medmost_stand.auth.accounts import SimulatorAccount, basic
from medmost_stand.auth.credentials import MNEMONIC, OGRN, Credentials, ecdsa_pair
from medmost_stand.auth.registration import Secret
from medmost_stand.data.effects import Actor
from medmost_stand.data.record import Record
from medmost_stand.gosuslugi.batch import GosuslugiBatch
from medmost_stand.gosuslugi.certificates import CertificateAuthority
from medmost_stand.gosuslugi.developer import DeveloperPage
from medmost_stand.gosuslugi.developer_api import DeveloperApi
from medmost_stand.gosuslugi.esia.build import build_esia
from medmost_stand.gosuslugi.esia.login import PORTAL_COOKIE
from medmost_stand.gosuslugi.esia.portal import PortalLogin
from medmost_stand.gosuslugi.esia.routes import esia_routes
from medmost_stand.gosuslugi.esia.settings import EsiaSettings
from medmost_stand.gosuslugi.exchange import GosuslugiExchange
from medmost_stand.gosuslugi.fer.bookings import HubBookings
from medmost_stand.gosuslugi.fer.cabinet import HubCabinet
from medmost_stand.gosuslugi.fer.faults import HubFaultInjector
from medmost_stand.gosuslugi.fer.methods import HubMethods, Methods
from medmost_stand.gosuslugi.fer.service import FerService
from medmost_stand.gosuslugi.ferzl import InsuranceRegister
from medmost_stand.gosuslugi.gateway import Gateway
from medmost_stand.gosuslugi.orders.access import is_department_order
from medmost_stand.gosuslugi.orders.build import build_orders
from medmost_stand.gosuslugi.orders.routes import order_routes
from medmost_stand.gosuslugi.orders.rules import Orders
from medmost_stand.gosuslugi.partners import InformationSystem, Partners
from medmost_stand.gosuslugi.portal.account import TEMPLATES, Cabinet
from medmost_stand.gosuslugi.portal.login import CALLBACK, LOGIN, PortalAuth
from medmost_stand.gosuslugi.portal.routes import cabinet_routes
from medmost_stand.gosuslugi.remd.official_rules import OfficialRules
from medmost_stand.gosuslugi.remd.registry import DocumentRegister
from medmost_stand.gosuslugi.requests import RequestCalls
from medmost_stand.gosuslugi.routes import exchange_routes
from medmost_stand.gosuslugi.smev3 import MessageExchange
from medmost_stand.gosuslugi.vaccine_certificates import VaccineCertificates
from medmost_stand.gosuslugi.wire import error_response
from medmost_stand.server.admin import Admin
from medmost_stand.server.admin_routes import admin_routes
from medmost_stand.server.base import ServerHooks, SystemCore, SystemServer, SystemState
from medmost_stand.server.limits import CallLimit
from medmost_stand.server.screens import PageRenderer
from medmost_stand.server.sessions import Sessions
from medmost_stand.webhooks.endpoints import SubscriptionCalls
from medmost_stand.worlds import Population

FOREIGN = "OTHER_SYSTEM"  # A registered system without access to the exchange API.


def build_gosuslugi(
    core: SystemCore,
    population: Population,
    credentials: Credentials,
    *,
    limit: int,
    console_url: str,
    empty: bool = False,
    legacy_rsa: bool = False,
    hub: bool = False,
    federal: bool = False,
    document_rules: OfficialRules | None = None,
) -> SystemServer:
    """Build the Gosuslugi server on a core that is already open and populated.

    `limit` is the number of requests allowed per minute. `empty` omits the preconfigured clients. With
    `hub`, the portal books visits by calling the clinic's system, as the real portal does. РЭМД validates
    documents against `document_rules`, if they are provided. `federal` replaces the exchange API with a
    sign-in gateway.
    """
    orders = Orders(core.system, core.clock)
    user_writer = UserWriter(core.system, orders, population.seed, core.reserved_patients)
    state = SystemState(
        core.system,
        core.clock,
        core.faults,
        core.tokens,
        core.subscriptions,
        core.webhooks,
        population,
        ActivityScheduler(UserActivity("gosuslugi", population.seed, user_writer)),
        MNEMONIC,
        FOREIGN,
        reserved_patients=core.reserved_patients,
    )
    partners = Partners(core.storage, [] if empty else _preconfigured_clients(credentials, console_url))
    esia = build_esia(state, partners, EsiaSettings(legacy_rsa=legacy_rsa))
    _hide_drafts(core)
    order_api = build_orders(state, partners, orders, limit)
    exchange = GosuslugiExchange(core.system)
    secret = f"gosuslugi:{credentials.token_secret}".encode()
    sessions = Sessions(
        PORTAL_COOKIE, LOGIN, secret, core.clock, lambda: f"{state.population.people}/{state.population.seed}"
    )
    screens = PageRenderer(TEMPLATES, sessions)
    authority = CertificateAuthority(core.storage)
    portal_auth = PortalAuth(state, screens, PortalLogin(esia.parts, esia.token, core.tokens, CALLBACK))
    subscriptions = SubscriptionCalls(core.subscriptions, core.storage, core.clock, "content")
    register = DocumentRegister(core.storage, core.clock, core.faults, document_rules)
    requests = RequestCalls(core.system, exchange, orders)
    hub_faults = HubFaultInjector()
    hub_bookings = HubBookings(core.system, console_url, hub_faults)
    if hub:
        cabinet: Cabinet = HubCabinet(
            state, user_writer, register, screens=screens, console_url=console_url, hub=hub_bookings
        )
    else:
        cabinet = Cabinet(state, user_writer, register, screens, console_url)
    if federal:
        route_endpoints = Gateway(state, portal_auth, console_url).routes()
    else:
        batch = GosuslugiBatch(core.system, exchange)
        route_endpoints = [
            *exchange_routes(exchange, batch, requests, core.system.dialect.collections),
            *subscriptions.routes("/api/exchange/v1/subscriptions"),
        ]
    routes = [
        *esia_routes(esia),
        *route_endpoints,
        *order_routes(order_api),
        *cabinet_routes(cabinet, portal_auth, screens),
        *FerService(HubMethods(core.system) if hub else Methods(core.system, user_writer)).routes(),
        *(hub_faults.routes() + hub_bookings.routes() if hub else []),
        *register.routes(),
        *MessageExchange(orders, core.storage, core.clock, Actor(MNEMONIC)).routes(),
        *InsuranceRegister(core.system, credentials.gosuslugi_api_key).routes(),
        *VaccineCertificates(core.system, screens).routes(),
        *DeveloperApi(partners, authority, core.storage).routes(),
        *DeveloperPage(state, partners, authority, screens).routes(),
        *admin_routes(Admin(state, user_writer)),
    ]
    rate_limit = CallLimit(limit, core.clock)
    policies = ServerHooks(
        error_response,
        esia.ext_app.gate,
        portal_auth.session,
        lambda request: _authenticate_representative(request, state),
        rate_limit,
    )
    server = SystemServer(state, routes, policies)
    server.app.cleanup_ctx.append(order_api.run_background)
    server.app.cleanup_ctx.append(register.registration_context)
    return server


def _hide_drafts(core: SystemCore) -> None:
    """Suppress webhooks for drafts and other departments' orders, which the department cannot access."""
    notify = core.webhooks.on_change
    core.system.listeners.remove(notify)

    def notify_if_visible(record: Record) -> None:
        if record.collection != "requests" or is_department_order(record):
            notify(record)

    core.system.listeners.append(notify_if_visible)


def _authenticate_representative(request: web.Request, state: SystemState) -> str:
    """Authenticate the test citizen who registers an organization. ESIA requires a verified account."""

    def find(login: str) -> SimulatorAccount | None:
        citizen = state.population.by_login(login)
        if citizen is None:
            return None
        return SimulatorAccount(
            login, citizen["password"], citizen["last_name"], "partner" if citizen["trusted"] else "citizen"
        )

    return basic(request, find, "partner")


def _preconfigured_clients(credentials: Credentials, console_url: str) -> list[InformationSystem]:
    """Return the client used by the generated configuration, and a client without exchange API access."""
    key = Secret.of("ready", credentials.gosuslugi_api_key)
    redirect_uris = (console_url.rstrip("/") + "/*",)
    medmost = InformationSystem(
        MNEMONIC, "медмост", OGRN, credentials.gosuslugi_certificate, redirect_uris, keys=(key,)
    )
    foreign_key = Secret.of("other", str(uuid.uuid4()))
    return [
        medmost,
        InformationSystem(
            FOREIGN, "Другая система", OGRN, ecdsa_pair()[1], keys=(foreign_key,), allowed=False
        ),
    ]
