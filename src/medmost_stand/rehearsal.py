"""The files and values with which a new installation rehearses the federal route (`--route federal`).

They stand in for everything that other organizations provide: addresses, credentials, the ministry's
dictionaries and a citizen's consent on paper.
"""

from collections.abc import Mapping
from datetime import date
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import orjson

from medmost_stand.auth.accounts import STAFF
from medmost_stand.auth.credentials import MEDMOST, OGRN
from medmost_stand.gosuslugi import gateway
from medmost_stand.gosuslugi.esia.persons import ADULT_AGE, Citizen, age
from medmost_stand.gosuslugi.fer.bookings import ADDRESS as HUB
from medmost_stand.gosuslugi.remd.registry import ADDRESS as REMD
from medmost_stand.language import localized
from medmost_stand.official import write_dictionaries
from medmost_stand.simulator import Simulator
from medmost_stand.worlds import Population

_CLINIC = "ГБУЗ «Городская поликлиника № 5 ДЗМ»"
_BASIS = "Учебный договор № 1"
_LOOPBACK = "127.0.0.1/32"
_POLICY_DIGITS = 16
_CITIZEN_FIELDS = (
    *("login", "password", "oid", "policy_number", "snils"),
    *("last_name", "first_name", "patronymic", "birth_date", "sex"),
)


def prepare_rehearsal(folder: Path, simulator: Simulator, console_url: str) -> str:
    """Write the rehearsal's files into `folder`, and return their description for the user."""
    state = simulator.servers["gosuslugi"].state
    citizen = _ordinary_citizen(state.population, state.clock.now().date())
    person = _as_toml({name: str(citizen[name] or "") for name in _CITIZEN_FIELDS})
    answers = _as_toml(_answers(simulator, console_url.rstrip("/"), citizen))
    folder.mkdir(parents=True, exist_ok=True)
    write_dictionaries(folder / "dictionaries")
    consents = f"oid,policy_number,consent\n{citizen['oid']},{citizen['policy_number']},согласие на бумаге\n"
    for name, text in {"consents.csv": consents, "citizen.toml": person, "answers.toml": answers}.items():
        (folder / name).write_text(text, encoding="utf-8")
    text = localized(
        "Значения для medmost access --register --answers {folder}/answers.toml:\n{answers}\n"
        "Гражданин ({folder}/citizen.toml):\n{person}\n"
        "Его согласие на бумаге: {folder}/consents.csv\n"
        "Образцы справочников: {folder}/dictionaries\n",
        "Values for medmost access --register --answers {folder}/answers.toml:\n{answers}\n"
        "A citizen ({folder}/citizen.toml):\n{person}\n"
        "The citizen's consent on paper: {folder}/consents.csv\n"
        "Sample dictionaries: {folder}/dictionaries\n",
    )
    return text.format(folder=folder, answers=answers, person=person)


def _answers(simulator: Simulator, console_url: str, representative: Citizen) -> dict[str, Any]:
    """Return the values that `medmost access` asks for. Those of EMIAS are included if it is running."""
    portal = simulator.addresses["gosuslugi"]
    answers: dict[str, Any] = {
        "environment": "stand",
        "organization.name": _CLINIC,
        "organization.ogrn": OGRN,
        "organization.inn": "7707083893",
        "console.public_url": console_url,
        "console.port": urlsplit(console_url).port or 8800,
        "contacts.support": "support@medmost.example",
        "legal.operator": f"{_CLINIC}, Москва, ул. Примерная, д. 1",
        "legal.policy_basis": _BASIS,
        "legal.booking_basis": _BASIS,
        "legal.paper_recipients": "remd,fer",
        "gosuslugi.base_url": portal,
        "gosuslugi.login": representative["login"],
        "gosuslugi.password": representative["password"],
        "gosuslugi.remd.url": portal + REMD,
        "gosuslugi.remd.client_entity_id": "5d1a6f0e-1111-4222-8333-444455556666",
        "gosuslugi.remd.reply_to": f"{console_url}/remd",
        "gosuslugi.remd.allow": _LOOPBACK,
        "gosuslugi.remd.defaults_confirmed": "yes",
        "gosuslugi.fer.hub_url": portal + HUB,
        "gosuslugi.fer.system": "simulator-rmis",
        "gosuslugi.fer.allow": _LOOPBACK,
        "citizen_openid.issuer": portal + gateway.PATH,
        "citizen_openid.client_id": gateway.CLIENT_ID,
        "citizen_openid.client_secret": gateway.CLIENT_SECRET,
        "citizen_openid.esia_only": "yes",
    }
    if "emias" in simulator.servers:
        integrator = next(account for account in STAFF if account.role == "integrator")
        answers |= {
            "emias.base_url": simulator.addresses["emias"],
            "emias.client_id": MEDMOST,
            "emias.login": integrator.login,
            "emias.password": integrator.password,
            "emias.per_minute": 30_000,
        }
    return answers


def _ordinary_citizen(population: Population, today: date) -> Citizen:
    """Return the first verified adult with a SNILS, a current policy and no planted fault, or the nearest."""

    def flaws(citizen: Citizen) -> tuple[bool, ...]:
        return (
            not citizen["trusted"],
            not citizen["snils"],
            bool(citizen["planted"]),
            age(citizen, today) < ADULT_AGE,
            len(citizen["policy_number"]) != _POLICY_DIGITS,
        )

    return min(population.citizens, key=flaws)


def _as_toml(values: Mapping[str, Any]) -> str:
    """Write a line for each key. A JSON string, number or list is also a TOML value."""
    return "".join(f"{key} = {orjson.dumps(value).decode()}\n" for key, value in values.items())
