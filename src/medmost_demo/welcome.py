"""The demo's start screen, and the choice of the citizen whose policy the visitor links."""

from collections import Counter, defaultdict
from pathlib import Path
from typing import Final

import aiohttp

from medmost.terminal.output import lang, localized, out, print_wrapped
from medmost.translation import gettext as _
from medmost_demo.channel_activity import HEALTH_COLLECTIONS, Body, export

PASSWORD: Final = "Demo-pult-1"  # noqa: S105  # printed by the demo
ROLES: Final = ("operator", "senior", "viewer", "clerk", "link-officer", "admin", "security", "auditor")
"""The demo has a console user for each role, named after it."""
LOGINS_FILE: Final = "logins.txt"
REGISTRAR: Final = "registrar / Demo-1"
_LABELS: Final = {
    "policies": "Мои полисы",
    "health": "Моё здоровье",
    "link": "Подключить ЕМИАС",
    "add_result": "Внести анализ",
    "book": "Записаться к врачу",
}
"""The tabs and buttons of the simulated systems, which are only in Russian."""


def is_adult_user(person: Body) -> bool:
    """Return whether a simulated citizen can link their own policy."""
    return bool(person["trusted"]) and person["age"] >= 18


async def choose_showcase(
    people: list[Body], portal_url: str, emias_url: str, *, channels: bool = False
) -> Body | None:
    """Return the adult with the fewest records on Gosuslugi and the most varied records in EMIAS.

    Citizens whose policy is only in EMIAS come first, because the portal's simulated activity never books a
    visit for them. With `channels`, an ordinary card comes first, because documents and bookings need it.
    """
    on_portal = await _count_records(portal_url, "Номер полиса")
    in_emias = await _count_records(emias_url, "policyNumber")
    usual_faults = [] if channels else ["policy-only-emias"]
    async with aiohttp.ClientSession(emias_url) as emias:
        visits = await export(emias, "visits") if channels else []
    # FER would reject a second visit to the same position.
    booked = {visit.get("policyNumber") for visit in visits if visit.get("status") == "BOOKED"}

    def rank(person: Body) -> tuple[int, bool, bool, int, int]:
        number = person["policy_number"]
        records = in_emias[number]
        has_quirks = person["planted"] != usual_faults
        return on_portal[number].total(), has_quirks, number in booked, -len(records), -records.total()

    return min(filter(is_adult_user, people), key=rank, default=None)


async def _count_records(url: str, policy_field: str) -> defaultdict[str, Counter[str]]:
    """Count a simulated system's health records by policy number and collection."""
    counts = defaultdict[str, Counter[str]](Counter)
    async with aiohttp.ClientSession(url) as session:
        for collection in HEALTH_COLLECTIONS:
            for record in await export(session, collection):
                counts["".join(str(record.get(policy_field)).split())][collection] += 1
    return counts


def credentials(citizen: Body) -> str:
    return f"{citizen['login']} / {citizen['password']}"


def link_suggestion(portal_url: str, citizen: Body, *, channels: bool = False) -> str:
    if channels:
        message = _(
            "Link a policy in a citizen's Gosuslugi account.\n{address}\n{credentials}\n"
            "Select «{link}», and give consent."
        )
    else:
        message = _(
            "Link a policy in a citizen's Gosuslugi account.\n{address}\n{credentials}\n"
            "The page «{health}» is empty. On «{policies}», select «{link}» and give consent. Return to "
            "«{health}»: it now shows the citizen's records from EMIAS."
        )
    values = {"credentials": credentials(citizen), **_LABELS}
    return localized(message.format(address=f"{portal_url}/cabinet", **values))


async def federal_suggestions(console_url: str, portal_url: str, emias_url: str, citizen: Body) -> list[str]:
    """Return the steps of the federal route that follow the link: a booking, a result and its signature."""
    messages = (
        _("Book a visit.\n{portal}\nSelect «{book}», a doctor and a time."),
        _(
            "Add a test result to the same citizen's card in EMIAS, which already shows the visit.\n{card}\n"
            "{registrar}\nSelect «{add_result}», choose a test and enter a value."
        ),
        _(
            "Sign the result as its doctor.\n{signing}\n{doctor}\nSelect “Sign”, and reload «{health}» to "
            "see the document there. On the card, you can then correct or cancel the result, or move the "
            "visit."
        ),
    )
    values = {
        "portal": f"{portal_url}/cabinet/health",
        "card": await _card_address(emias_url, citizen),
        "registrar": REGISTRAR,
        "signing": _console_address(console_url, "/signing"),
        "doctor": f"doctor / {PASSWORD}",
    }
    return [localized(message.format(**values, **_LABELS)) for message in messages]


async def _card_address(emias_url: str, citizen: Body) -> str:
    async with aiohttp.ClientSession(emias_url) as emias:
        policies = await export(emias, "policies")
    cards = [row["id"] for row in policies if row.get("policyNumber") == citizen["policy_number"]]
    return f"{emias_url}/registry" + (f"/policies/{cards[0]}" if cards else "")


async def change_suggestion(emias_url: str, citizen: Body) -> str:
    """Return the step in which the visitor changes a record of the linked citizen in the EMIAS registry."""
    address = await _card_address(emias_url, citizen)
    message = _(
        "Add a test result to the same citizen's card in EMIAS.\n{address}\n{credentials}\n"
        "Select «{add_result}», choose a test and enter a value. Reload «{health}» to see the result there."
    )
    return localized(message.format(address=address, credentials=REGISTRAR, **_LABELS))


def booking_suggestion(fhir_url: str) -> str:
    """Return the second step for a FHIR server, which has no registry pages."""
    message = _("Book a visit on «{health}». It appears on the FHIR server.\n{address}")
    return localized(message.format(address=f"{fhir_url}/Appointment?_sort=-_lastUpdated", **_LABELS))


def tasks_suggestion(console_url: str) -> str:
    message = _(
        "Finish the tasks in medmost's web console.\n{address}\n{credentials}\n"
        "The data has a few deliberate faults. Resolve the conflicts, and write to the clinics."
    )
    address = _console_address(console_url, "/tasks")
    return localized(message.format(address=address, credentials=f"operator / {PASSWORD}"))


def _console_address(console_url: str, path: str) -> str:
    return console_url + path + ("?lang=en" if lang() == "en" else "")


def write_logins(
    folder: Path, portal_url: str, emias_line: str, linked: list[Body], *, has_doctor: bool
) -> Path:
    """Write the accounts that the start screen omits to a file, and return its path."""
    lines = [
        localized(_("Web console, one user for each role:")),
        *(f"  {role} / {PASSWORD}" for role in ((*ROLES, "doctor") if has_doctor else ROLES)),
        localized(_("Citizens with a linked policy")) + f", {portal_url}/cabinet:",
        *(f"  {credentials(citizen)}" for citizen in list(filter(is_adult_user, linked))[:3]),
        emias_line,
    ]
    path = folder / LOGINS_FILE
    path.write_text("\n".join(lines) + "\n", encoding="utf-8")
    return path


def federal_command(command: str) -> str:
    """Return the form of `make demo` or `medmost demo` that shows the federal route."""
    return f"{command} ARGS=--channels" if command == "make demo" else f"{command} --channels"


def print_route(command: str, *, channels: bool) -> None:
    """Say which route the demo shows. `command` is the command that started it."""
    if channels:
        text = _("This demo shows the federal route (REMD and FER), for which a clinic can apply today.")
    else:
        other = federal_command(command)
        text = _(
            t"This demo shows the exchange route, a model of an API that no clinic can get today.\n"
            t"For the federal route, run: {other}"
        )
    print_wrapped("", localized(text))


def print_welcome(console_url: str, suggestions: list[str], logins: Path, command: str) -> None:
    """Print the start screen. `command` is the command that started the demo."""
    out.print(_("The demo is running. All data is fictional."), style="bold")
    address = _console_address(console_url, "/")
    out.print(_(t"\nWeb console: {address}"))
    out.print(_(t"Sign in:     operator / {PASSWORD}"))
    out.print(_("\nThings to try:"), style="bold")
    for number, suggestion in enumerate(suggestions, 1):
        out.print()
        print_wrapped(f"  {number}. ", suggestion)
    out.print(_(t"\nOther accounts: {logins}"))
    out.print(_(t"По-русски: MEDMOST_LANG=ru {command}"))
    out.print(_("To stop: Ctrl-C"))
