"""The demo's start screen, and the choice of the citizen whose policy the visitor links."""

from __future__ import annotations

from collections import Counter, defaultdict
from pathlib import Path
from typing import Final

import aiohttp

from medmost.terminal.output import localized, out, print_localized, print_wrapped
from medmost_demo.channel_activity import Body, export

PASSWORD: Final = "Demo-pult-1"  # noqa: S105  # printed by the demo
ROLES: Final = ("operator", "senior", "viewer", "clerk", "link-officer", "admin", "security", "auditor")
"""The demo has a console user for each role, named after it."""
LOGINS_FILE: Final = "logins.txt"
_HEALTH_COLLECTIONS: Final = ("visits", "results", "vaccinations")


def is_adult_user(person: Body) -> bool:
    """Return whether a simulated citizen can link their own policy."""
    return bool(person["trusted"]) and person["age"] >= 18


async def choose_showcase(people: list[Body], portal_url: str, emias_url: str) -> Body | None:
    """Return the adult with the fewest records on Gosuslugi and the most varied records in EMIAS.

    Citizens whose policy is only in EMIAS come first, because the portal's simulated activity never books a
    visit for them.
    """
    on_portal = await _count_records(portal_url, "Номер полиса")
    in_emias = await _count_records(emias_url, "policyNumber")

    def rank(person: Body) -> tuple[int, bool, int, int]:
        records = in_emias[person["policy_number"]]
        has_quirks = person["planted"] != ["policy-only-emias"]
        return on_portal[person["policy_number"]].total(), has_quirks, -len(records), -records.total()

    return min(filter(is_adult_user, people), key=rank, default=None)


async def _count_records(url: str, policy_field: str) -> defaultdict[str, Counter[str]]:
    """Count a simulated system's health records by policy number and collection."""
    counts = defaultdict[str, Counter[str]](Counter)
    async with aiohttp.ClientSession(url) as session:
        for collection in _HEALTH_COLLECTIONS:
            for record in await export(session, collection):
                counts["".join(str(record.get(policy_field)).split())][collection] += 1
    return counts


def credentials(citizen: Body) -> str:
    return f"{citizen['login']} / {citizen['password']}"


def link_suggestion(portal_url: str, citizen: Body) -> str:
    return localized(
        f"Подключите полис. Войдите на {portal_url}/cabinet как {credentials(citizen)}: раздел "
        "«Моё здоровье» пуст. Нажмите «Подключить ЕМИАС», и в нём появятся записи из ЕМИАС.",
        f"Link a policy. Sign in at {portal_url}/cabinet as {credentials(citizen)}: «Моё здоровье» "
        "(My health) is empty. Select «Подключить ЕМИАС» (Link EMIAS), and the EMIAS records appear there.",
    )


def default_suggestions() -> list[str]:
    return [
        localized(
            "Запишитесь к врачу в «Моём здоровье». Обзор в веб-консоли покажет, как запись попадает в ЕМИАС.",
            "Book a visit in «Моё здоровье». The console's overview shows it being sent to EMIAS.",
        ),
        localized(
            "Разрешите конфликт. Откройте в веб-консоли «Конфликты» и выберите верное значение.",
            "Resolve a conflict. Open Conflicts in the console and choose the correct value.",
        ),
    ]


def write_logins(folder: Path, portal_url: str, emias_line: str, linked: list[Body]) -> Path:
    """Write the accounts that the start screen omits to a file, and return its path."""
    lines = [
        localized("Веб-консоль, по одному пользователю на роль:", "Web console, one user for each role:"),
        *(f"  {role} / {PASSWORD}" for role in ROLES),
        localized("Граждане с подключённым полисом", "Citizens with a linked policy")
        + f", {portal_url}/cabinet:",
        *(f"  {credentials(citizen)}" for citizen in list(filter(is_adult_user, linked))[:3]),
        emias_line,
    ]
    path = folder / LOGINS_FILE
    path.write_text("\n".join(lines) + "\n", encoding="utf-8")
    return path


def print_welcome(console_url: str, suggestions: list[str], logins: Path, command: str) -> None:
    """Print the start screen. `command` is the command that started the demo."""
    print_localized(
        "Демонстрация запущена. Все данные вымышлены.",
        "The demo is running. All data is fictional.",
        style="bold",
    )
    print_localized(f"\nВеб-консоль: {console_url}/", f"\nWeb console: {console_url}/")
    print_localized(f"Вход:        operator / {PASSWORD}", f"Sign in:     operator / {PASSWORD}")
    print_localized("\nЧто попробовать:", "\nThings to try:", style="bold")
    for number, suggestion in enumerate(suggestions, 1):
        print_wrapped(f"  {number}. ", suggestion)
    print_localized(f"\nДругие учётные записи: {logins}", f"\nOther accounts: {logins}")
    out.print(localized(f"In English: MEDMOST_LANG=en {command}", f"По-русски: MEDMOST_LANG=ru {command}"))
    print_localized("Остановить: Ctrl-C", "To stop: Ctrl-C")
