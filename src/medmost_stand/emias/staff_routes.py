"""Routes of the EMIAS staff pages: login, the registry and integration points."""

from medmost_stand.emias.integration import IntegrationPage
from medmost_stand.emias.registry import Registry
from medmost_stand.emias.registry_actions import RegistryActions, patient_url
from medmost_stand.emias.staff_auth import INTEGRATION, LOGIN, REGISTRY, StaffAuth
from medmost_stand.server.api import Route
from medmost_stand.server.screens import FIELDS, FORM, HTML, PAGE, PageRenderer, style_route

_LOGIN_RESPONSES = {303: "Вошли", 401: "Неверный логин или пароль", 403: "Чужая форма"}


def login_routes(staff_auth: StaffAuth, screens: PageRenderer) -> list[Route]:
    """Return the routes for login, logout and the style sheet."""
    return [
        style_route(),
        Route("GET", LOGIN, staff_auth.login_page, "Вход", "open", answers=PAGE, response_type=HTML),
        Route("POST", LOGIN, staff_auth.login, "Вход", "open", "", (), FIELDS, _LOGIN_RESPONSES, FORM, HTML),
        screens.action_route("/staff/logout", staff_auth.logout, lambda _: LOGIN, "Выход"),
    ]


def registry_routes(registry: Registry, actions: RegistryActions, screens: PageRenderer) -> list[Route]:
    """Return the routes of the registry clerk's pages."""
    page = screens.page_route
    action = screens.action_route
    patient_path = f"{REGISTRY}/policies/{{id}}"
    visit_path = f"{REGISTRY}/visits/{{id}}"
    result_path = f"{REGISTRY}/results/{{id}}"
    booking_path = f"{patient_path}/booking/{{schedule}}"
    return [
        page(REGISTRY, registry.home, "Поиск пациента"),
        screens.form_route(REGISTRY, registry.search, "Найденные пациенты"),
        page(patient_path, registry.policy, "Пациент"),
        action(
            f"{patient_path}/contacts", actions.contacts, lambda call: patient_url(call.id), "Телефон и почта"
        ),
        page(f"{patient_path}/booking", registry.booking, "Запись: врач"),
        page(booking_path, registry.times, "Запись: время"),
        action(booking_path, actions.book, lambda call: call.request.path, "Запись на приём"),
        page(f"{patient_path}/results/new", registry.new_result, "Новый анализ"),
        screens.form_route(f"{patient_path}/results/new", actions.result, "Новый анализ"),
        page(f"{result_path}/correction", registry.correction, "Исправление анализа"),
        screens.form_route(f"{result_path}/correction", actions.correct_result, "Исправление анализа"),
        action(
            f"{result_path}/cancel", actions.cancel_result, actions.patient_url_for_result, "Отмена анализа"
        ),
        page(f"{patient_path}/vaccinations/new", registry.new_vaccination, "Новая прививка"),
        screens.form_route(f"{patient_path}/vaccinations/new", actions.vaccination, "Новая прививка"),
        action(
            f"{visit_path}/status",
            actions.status,
            actions.patient_url_for_visit,
            "Приём: пришёл, принят, отменён",
        ),
        page(f"{visit_path}/move", registry.move, "Перенос: время"),
        action(f"{visit_path}/move", actions.move, lambda call: call.request.path, "Перенос"),
        page(f"{REGISTRY}/schedules", registry.schedules, "Расписания"),
        page(f"{REGISTRY}/schedules/{{id}}", registry.schedule, "Расписание"),
        action(
            f"{REGISTRY}/slots/{{id}}",
            actions.slot,
            actions.schedule_url_for_slot,
            "Закрыть или открыть время",
        ),
    ]


def integration_routes(points: IntegrationPage, screens: PageRenderer) -> list[Route]:
    """Return the routes of the integration administrator's page."""
    point_path = f"{INTEGRATION}/points/{{id}}"
    return [
        screens.page_route(INTEGRATION, points.page, "Точки интеграции"),
        screens.form_route(f"{INTEGRATION}/points", points.register, "Новая точка интеграции"),
        screens.form_route(f"{point_path}/secret", points.secret, "Новый секрет"),
        screens.form_route(f"{point_path}/keys", points.key, "Новый ключ API"),
        screens.action_route(
            f"{point_path}/keys/drop", points.drop_key, lambda _: INTEGRATION, "Отзыв ключа"
        ),
        screens.action_route(f"{point_path}/webhooks", points.hook, lambda _: INTEGRATION, "Уведомления"),
        screens.action_route(
            f"{point_path}/webhooks/drop", points.drop_hook, lambda _: INTEGRATION, "Отписка"
        ),
    ]
