"""The route table of the citizen's personal account on the portal, including login and logout."""

from medmost_stand.gosuslugi.portal.account import HOME, Cabinet
from medmost_stand.gosuslugi.portal.login import CALLBACK, LOGGED_OUT, LOGIN, PortalAuth
from medmost_stand.server.api import Route
from medmost_stand.server.screens import HTML, PAGE, PageRenderer, style_route


def cabinet_routes(cabinet: Cabinet, auth: PortalAuth, screens: PageRenderer) -> list[Route]:
    """Return the routes. Account pages require a session cookie and redirect to login without one."""
    health = f"{HOME}/health"
    orders = f"{HOME}/orders"
    page = screens.page_route
    action = screens.action_route
    return [
        Route("GET", "/", cabinet.home, "Переход в личный кабинет", "open", answers={303: "Переход"}),
        style_route(),
        Route("GET", LOGIN, auth.login, "Вход через ЕСИА", "open", answers={303: "К ЕСИА"}),
        Route(
            "GET",
            CALLBACK,
            auth.callback,
            "Возврат из ЕСИА",
            "open",
            answers=PAGE | {303: "Вошли"},
            response_type=HTML,
        ),
        Route("GET", LOGGED_OUT, auth.logged_out, "После выхода", "open", answers=PAGE, response_type=HTML),
        action(f"{HOME}/logout", auth.logout, lambda _: HOME, "Выход"),
        page(HOME, cabinet.policies, "Мои полисы"),
        action(f"{HOME}/policies/{{id}}/contacts", cabinet.contacts, lambda _: HOME, "Телефон и почта"),
        page(health, cabinet.health, "Моё здоровье"),
        action(f"{HOME}/visits/{{id}}/cancel", cabinet.cancel, lambda _: health, "Отмена записи"),
        page(orders, cabinet.orders, "Заявления"),
        action(orders, cabinet.submit, lambda _: orders, "Новое заявление"),
        action(f"{orders}/{{id}}/cancel", cabinet.withdraw, lambda _: orders, "Отзыв заявления"),
        page(f"{HOME}/booking", cabinet.clinics, "Запись к врачу: поликлиника"),
        page(f"{HOME}/booking/{{oid}}", cabinet.doctors, "Запись к врачу: врач"),
        page(f"{HOME}/booking/{{oid}}/{{id}}", cabinet.times, "Запись к врачу: время"),
        screens.form_route(f"{HOME}/booking/{{oid}}/{{id}}", cabinet.book, "Запись к врачу"),
    ]
