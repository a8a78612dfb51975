"""Tests for the citizen's account pages.

They display the portal's own records, enforce the portal's rules, and put no personal data in URLs.
"""

from collections.abc import AsyncIterator
from urllib.parse import parse_qs, urlsplit

import pytest

from stand.harness import Client, running_simulator
from stand.http_browser import ParsedPage, Visitor, new_session
from stand.tiny import ANNA, BORIS, DAY, gosuslugi_visit

SLOTS_PAGE = "/cabinet/booking/1.2.643.5.1.13.13.12.2.77.1001/1400001"
PAGES = [
    "/cabinet",
    "/cabinet/health",
    "/cabinet/orders",
    "/cabinet/booking",
    SLOTS_PAGE.rpartition("/")[0],
    SLOTS_PAGE,
]


@pytest.fixture
async def client() -> AsyncIterator[Client]:
    async with running_simulator(only="gosuslugi", console_url="http://127.0.0.1:9911") as simulator:
        yield simulator["gosuslugi"]


@pytest.fixture
async def visitor(client: Client) -> AsyncIterator[Visitor]:
    async with new_session() as session:
        yield Visitor(client.address, session)


async def book_visit(client: Client, visitor: Visitor, at: str = "10:00", **fields: str) -> ParsedPage:
    return await visitor.send(
        await visitor.open(SLOTS_PAGE), SLOTS_PAGE, starts=f"{DAY:%d.%m.%Y} {at}", **fields
    )


async def annas_records(client: Client, collection: str = "visits") -> list[dict[str, object]]:
    lines = (await client.call("GET", f"/stand/export/{collection}")).lines
    return [line for line in lines if line.get("Номер полиса") == ANNA]


# ---------------------------------------------------------------- pages
async def test_policy_page_links_to_medmost(client: Client, visitor: Visitor) -> None:
    result = await visitor.enter("anna")
    assert (result.status, result.path) == (200, "/cabinet")
    assert f"Полис ОМС {ANNA}" in result.text
    (link,) = [href for href in result.links if href.startswith("http://127.0.0.1:9911/link?")]
    assert parse_qs(urlsplit(link).query) == {"return": [client.address + "/cabinet"]}


async def test_account_reports_that_emias_is_connected(client: Client, visitor: Visitor) -> None:
    assert "Подключить ЕМИАС" in (await visitor.enter("anna")).text
    assert (await client.call("PUT", "/stand/connected", {"policies": ANNA})).status == 400
    await client.call("PUT", "/stand/connected", {"policies": [ANNA]})
    result = await visitor.open("/cabinet")
    assert "ЕМИАС подключён" in result.text
    assert "Подключить ЕМИАС" not in result.text
    assert any("/link?" in link for link in result.links)
    await client.call("PUT", "/stand/connected", {"policies": [BORIS]})
    assert "Подключить ЕМИАС" in (await visitor.open("/cabinet")).text


async def test_health_page_lists_every_personal_record(client: Client, visitor: Visitor) -> None:
    await visitor.enter("anna")
    await client.create("visits", gosuslugi_visit(ANNA, "10:00", Специальность="Окулист"))
    text = (await visitor.open("/cabinet/health")).text
    for expected in (
        f"{DAY:%d.%m.%Y} 10:00 · Окулист",
        "Городская поликлиника № 1",
        "Лекарева Вера Павловна",
        "Общий анализ крови",
        "131,5 г/л",
        "Грипп",
        "Прикрепление к поликлинике",
        "Зарегистрировано на портале",
    ):
        assert expected in text


async def test_certificate_can_be_verified_without_signing_in(client: Client, visitor: Visitor) -> None:
    """Mask the name and documents, so that the QR code reveals little more than the validity."""
    vaccination = {
        "Номер полиса": ANNA,
        "Инфекция": "Коронавирусная инфекция COVID-19",
        "Доза": "1",
        "Серия": "А-1",
    }
    day = f"{client.simulator.servers['gosuslugi'].state.clock.now():%d.%m.%Y}"
    created = await client.create("vaccinations", vaccination | {"Дата вакцинации": day})
    assert created.status == 201, created.raw.decode()
    await visitor.enter("anna")
    links = (await visitor.open("/cabinet/health")).links
    (link,) = [href for href in links if href.startswith("/covid-cert/verify/")]
    page = (await client.call("GET", link, headers={})).raw.decode()
    assert "Действителен" in page
    assert "Мостова" not in page
    (unrz, _, query) = link.removeprefix("/covid-cert/verify/").partition("?")
    check = "/api/covid-cert/v4/cert/check/"
    (item,) = (await client.call("GET", f"{check}{unrz}?{query}", headers={})).json["items"]
    assert (item["unrz"], item["status"], len(unrz)) == (unrz, "1", 16)
    assert {attr["type"] for attr in item["attrs"]} == {"fio", "birthDate", "passport", "date"}
    assert (await client.call("GET", f"{check}{unrz}?lang=ru&ck=0", headers={})).status == 404


async def test_rejected_visit_displays_its_reason(client: Client, visitor: Visitor) -> None:
    await visitor.enter("anna")
    changed = {"Статус записи": "Отклонена", "Причина отмены": "Время занято"}
    await client.as_user("PUT", "visits/g-visits-0", gosuslugi_visit(ANNA, "10:45") | changed)
    text = (await visitor.open("/cabinet/health")).text
    assert "Отклонена" in text
    assert "Время занято" in text


async def test_pages_contain_no_data_of_other_citizens(visitor: Visitor) -> None:
    await visitor.enter("boris")
    for path in PAGES:
        result = await visitor.open(path)
        assert result.status == 200
        assert ANNA not in result.html
        assert "Общий анализ крови" not in result.html
    assert BORIS in (await visitor.open("/cabinet")).text


async def test_urls_contain_no_personal_data(visitor: Visitor) -> None:
    await visitor.enter("anna")
    for path in PAGES:
        links = (await visitor.open(path)).links
        assert not [link for link in links if "anna" in link or ANNA in link]
        assert not [link for link in links if link.startswith("http") and "127.0.0.1:9911/link?" not in link]


# ---------------------------------------------------------------- actions
async def test_citizen_books_and_cancels_a_visit(client: Client, visitor: Visitor) -> None:
    await visitor.enter("anna")
    result = await book_visit(client, visitor, comment="Нужна справка")
    assert (result.path, f"Вы записаны: {DAY:%d.%m.%Y} 10:00" in result.text) == ("/cabinet/health", True)
    visit = (await annas_records(client))[-1]
    assert visit["Статус записи"] == "Записан"
    assert (visit["Кем записан"], visit["Комментарий"], visit["СНИЛС врача"]) == (
        "Пациент",
        "Нужна справка",
        "112-233-445 95",
    )
    assert (await client.effects())[-1]["client"] == "person"
    assert "10:00" not in [token for token in (await visitor.open(SLOTS_PAGE)).text.split() if ":" in token]
    result = await visitor.send(result, f"/visits/{visit['id']}/cancel", reason="Изменились планы")
    assert (result.path, "Запись отменена" in result.text) == ("/cabinet/health", True)
    visit = (await annas_records(client))[-1]
    assert (visit["Статус записи"], visit["Причина отмены"]) == ("Отменена", "Изменились планы")


async def test_booking_a_taken_slot_displays_an_error(client: Client, visitor: Visitor) -> None:
    await visitor.enter("anna")
    page = await visitor.open(SLOTS_PAGE)
    await client.as_user("POST", "visits", gosuslugi_visit(BORIS, "10:00"))
    result = await visitor.send(page, SLOTS_PAGE, starts=f"{DAY:%d.%m.%Y} 10:00", comment="Приду с ребёнком")
    assert (result.status, "Это время уже занято" in result.text) == (409, True)
    assert "Приду с ребёнком" in result.html
    assert len(await annas_records(client)) == 1


async def test_records_of_other_citizens_cannot_be_changed(client: Client, visitor: Visitor) -> None:
    await visitor.enter("boris")
    page = await visitor.open("/cabinet")
    csrf_token = page.form("/logout")["mark"]
    before = await client.effects()
    for path in ("visits/g-visits-0/cancel", "policies/g-policies-0/contacts", "orders/2301000001/cancel"):
        result = await visitor.post(f"/cabinet/{path}", {"mark": csrf_token, "phone": "+7(910)0000000"})
        assert "у вас нет" in result.text
    assert await client.effects() == before


async def test_citizen_updates_contacts_and_submits_and_withdraws_an_order(
    client: Client, visitor: Visitor
) -> None:
    page = await visitor.enter("anna")
    result = await visitor.send(page, "/contacts", phone="8 910", email="")
    assert "нужно телефон вида" in result.text
    result = await visitor.send(page, "/contacts", phone="+7(999)1112233", email="anna@post.example")
    assert "Контакты сохранены" in result.text
    policy = (await annas_records(client, "policies"))[0]
    assert (policy["Телефон"], policy["Примечание портала"]) == ("+7(999)1112233", "своё")
    page = await visitor.open("/cabinet/orders")
    result = await visitor.send(page, "/cabinet/orders", service="10000000214", comment="Удобно утром")
    assert "Заявление подано" in result.text
    result = await visitor.send(result, "/cancel")
    assert "Заявление отозвано" in result.text
    assert "Отменено заявителем" in result.text


async def test_cross_site_form_is_rejected(client: Client, visitor: Visitor) -> None:
    page = await visitor.enter("anna")
    before = await client.effects()
    action = page.action("/contacts")
    fields = {"phone": "+7(999)1112233", "email": ""}
    for csrf_token in ("", "0" * 64):
        assert "Форма устарела" in (await visitor.post(action, fields | {"mark": csrf_token})).text
    fields["mark"] = page.form("/contacts")["mark"]
    result = await visitor.post(action, fields, Origin="http://evil.example")
    assert "с чужой страницы" in result.text
    assert await client.effects() == before


# ---------------------------------------------------------------- authentication
async def test_login_uses_esia_and_returns_to_the_requested_page(visitor: Visitor) -> None:
    result = await visitor.open("/cabinet/orders")
    assert result.path == "/idp/login"
    failed = await visitor.send(result, "/idp/login", login="anna", password="wrong")
    assert (failed.status, "Неверный логин или пароль" in failed.text) == (401, True)
    result = await visitor.send(failed, "/idp/login", login="anna", password="Demo-1")
    assert (result.path, "Портал Госуслуг" in result.text) == ("/idp/consent", True)
    result = await visitor.send(result, "/idp/consent", answer="allow")
    assert (result.status, result.path, "Мостова" in result.text) == (200, "/cabinet/orders", True)
    visitor.session.cookie_jar.clear(lambda cookie: cookie.key == "citizen")
    assert (await visitor.open("/cabinet")).path == "/cabinet"  # the ESIA session is still active


async def test_denied_consent_displays_its_error_code(visitor: Visitor) -> None:
    result = await visitor.send(await visitor.open("/cabinet"), "/idp/login", person="anna")
    result = await visitor.send(result, "/idp/consent", answer="refuse")
    assert (result.path, "ESIA-007004" in result.text) == ("/cabinet/esia", True)
    assert (await visitor.open("/cabinet")).path == "/idp/consent"


async def test_authorization_code_from_another_browser_is_rejected(client: Client, visitor: Visitor) -> None:
    for query in ("", "?code=x", "?code=x&state=y", "?error=access_denied&state=y"):
        result = await visitor.open("/cabinet/esia" + query)
        assert "войдите ещё раз" in result.text
    assert (await visitor.open("/cabinet")).path == "/idp/login"


async def test_login_never_redirects_to_an_external_url(visitor: Visitor) -> None:
    await visitor.enter("anna")
    for external in ("http://evil.example/", "//evil.example", "/%5Cevil.example", "javascript:1"):
        assert (await visitor.open(f"/cabinet/login?next={external}")).path == "/cabinet"


@pytest.mark.parametrize(
    "cookie", ["x", "YW5uYQ~", "YW5uYQ~abc", "~~", "~~~", "Ж~1", "YW5uYQ~9999999999~00~00"]
)
async def test_forged_cookie_redirects_to_login(client: Client, cookie: str) -> None:
    url = client.address + "/cabinet"
    async with client.session.get(
        url, headers={"Cookie": f"citizen={cookie}"}, allow_redirects=False
    ) as response:
        assert (response.status, response.headers["Location"].startswith("/cabinet/login")) == (303, True)


async def test_logout_ends_the_session(client: Client, visitor: Visitor) -> None:
    page = await visitor.enter("anna")
    result = await visitor.send(page, "/logout")
    assert (result.path, "Вы вышли" in result.text) == ("/cabinet/bye", True)
    assert (await visitor.open("/cabinet")).path == "/idp/login"


async def test_session_ends_with_the_esia_session(visitor: Visitor) -> None:
    await visitor.enter("anna")
    await visitor.open("/idp/ext/Logout")
    assert (await visitor.open("/cabinet")).path == "/idp/login"


async def test_reset_invalidates_sessions(client: Client, visitor: Visitor) -> None:
    """Prevent a session from passing to another citizen, because every data set uses the same logins."""
    assert (await visitor.enter("anna")).path == "/cabinet"
    await client.call("POST", "/stand/reset", {"people": 30, "seed": 77})
    assert (await visitor.open("/cabinet")).path != "/cabinet"


async def test_session_expires_after_eight_hours(client: Client, visitor: Visitor) -> None:
    await visitor.enter("anna")
    await client.call("POST", "/stand/clock", {"shift_seconds": 8 * 3600 + 60})
    assert (await visitor.open("/cabinet")).path.startswith("/idp/")


async def test_pages_load_no_external_resources(client: Client, visitor: Visitor) -> None:
    await visitor.enter("anna")
    async with visitor.session.get(client.address + "/cabinet") as response:
        policy = response.headers["Content-Security-Policy"]
        assert "default-src 'none'" in policy
        assert response.headers["Cache-Control"] == "no-store"
        assert "<script" not in await response.text()
    async with visitor.session.get(client.address + "/screens.css") as response:
        assert (response.status, response.content_type) == (200, "text/css")
        assert "url(" not in await response.text()
