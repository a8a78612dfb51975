"""A patient with unique personal data, which tests then search for."""

from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from support.e2e.canary import Canary
from support.e2e.http_proxy import HttpProxy, http_proxy
from support.e2e.processes import (
    SYSTEMS,
    MedmostService,
    Systems,
    command,
    medmost,
    simulator_process,
    until,
)
from support.e2e.smtp_server import MailHandler, mail_server, mailbox
from support.e2e.user_actions import (
    analysis,
    find_record,
    free_slots,
    plain,
    policies_at_both,
    vaccination,
    wait_for_initial_sync,
)

CANARY = Canary()
BASE_URL = "MEDMOST_SYSTEMS__{}__BASE_URL"
QUIET_SECONDS = 2


@dataclass
class CanaryEnv:
    """Two systems behind recording proxies, a mailbox, and all output collected from medmost."""

    systems: Systems
    running: MedmostService
    proxies: dict[str, HttpProxy]
    letters: MailHandler
    outputs: dict[str, bytes] = field(default_factory=dict)

    async def wait_for_record(self, system: str, collection: str, **equal: Any) -> dict[str, Any]:
        return await until(
            lambda: find_record(self.systems, system, collection, **equal), f"{equal} at {system}", 20
        )

    async def run(self, *arguments: str) -> None:
        """Run a command and store its output for the leak search."""
        result = await command(self.systems, *arguments)
        assert result.code in (0, 1), str(result)
        self.outputs[f"medmost {' '.join(arguments[:2])}"] = (result.out + result.err).encode()


@asynccontextmanager
async def cage(directory: Path, **environ: str) -> AsyncIterator[CanaryEnv]:
    """Start the test environment, with additional `MEDMOST_…` settings from `environ`."""
    async with AsyncExitStack() as stack:
        letters = MailHandler()
        state_arguments = ("--state", str(directory / "kept.db"))
        port = stack.enter_context(mail_server(letters))
        systems = await stack.enter_async_context(
            simulator_process(directory, people=10, seed=31, arguments=state_arguments)
        )
        proxies = {
            system: await stack.enter_async_context(http_proxy(systems.urls[system])) for system in SYSTEMS
        }
        settings = systems.folder / "medmost.toml"
        person = f'\n[[contacts.people]]\nname = "Дежурный"\nurls = ["{mailbox(port)}"]\n'
        settings.write_text(settings.read_text() + person + f"[notices]\nquiet = {QUIET_SECONDS}\n")
        systems.environ = environ | {
            BASE_URL.format(system.upper()): proxies[system].url for system in SYSTEMS
        }
        service = await stack.enter_async_context(medmost(systems, poll=(2, 2)))
        await wait_for_initial_sync(service)
        yield CanaryEnv(systems, service, proxies, letters)


# Scenario for the canary patient.
async def register_canary(env: CanaryEnv) -> str:
    """Create and link the canary's policy in EMIAS, and return its Gosuslugi ID."""
    _, _, sample_ref = (await policies_at_both(env.systems, 1))[0]
    emias_policy = await env.systems.record("emias", "policies", sample_ref)
    assert emias_policy is not None
    body = plain(emias_policy) | {
        "policyNumber": CANARY.policy_number,
        "lastName": CANARY.last_name,
        "firstName": CANARY.first_name,
        "secondName": CANARY.patronymic,
        "birthDate": CANARY.birth_date,
        "sex": "F",
        "snils": CANARY.snils,
        "phone": CANARY.phone,
        "email": CANARY.email,
    }
    await env.systems.as_user("emias", "POST", "policies", body)
    portal = await env.wait_for_record("gosuslugi", "policies", **{"Номер полиса": CANARY.policy_number})
    consent = env.systems.folder.parent / "consent.txt"
    consent.write_text("согласие на бумаге")
    linked = ("link", "add", "--oid", CANARY.oid, "--policy", CANARY.policy_number, "--consent", str(consent))
    await env.run(*linked)
    return str(portal["id"])


async def create_personal_records(env: CanaryEnv) -> None:
    """Create every kind of personal record in the system where it originates."""
    systems = env.systems
    hours = await free_slots(env.systems, 4)
    number = CANARY.policy_number
    oid = hours[0].schedule["lpuOid"]
    document = analysis(number, oid) | {"conclusion": CANARY.conclusion}
    document["observations"][0] |= {
        "name": CANARY.observation,
        "unit": CANARY.unit,
        "value": float(CANARY.value),
    }
    await systems.as_user("emias", "POST", "results", document)
    vaccination_doc = vaccination(number, oid, CANARY.vaccine) | {"series": CANARY.series}
    await systems.as_user("emias", "POST", "vaccinations", vaccination_doc)
    await systems.as_user("emias", "POST", "visits", hours[0].at_emias(number, comment=CANARY.visit_comment))
    await systems.as_user(
        "gosuslugi", "POST", "visits", hours[1].at_gosuslugi(number, Комментарий=CANARY.portal_comment)
    )
    order = {"serviceCode": "10000000109", "serviceName": "Прикрепление", "policyNumber": number}
    await systems.as_user("gosuslugi", "POST", "requests", order | {"comment": CANARY.request_comment})
    await env.wait_for_record("gosuslugi", "results", Заключение=CANARY.conclusion)
    await env.wait_for_record("gosuslugi", "vaccinations", Серия=CANARY.series)
    await env.wait_for_record("gosuslugi", "visits", Комментарий=CANARY.visit_comment)
    await env.wait_for_record("emias", "visits", comment=CANARY.portal_comment)
    await env.wait_for_record("emias", "requests", comment=CANARY.request_comment)
    message = f"Время занял не {CANARY.last_name}, полис {number}"
    env.proxies["emias"].respond_with(
        "POST", "/api/v1/visits", 409, error_response("SIM_SLOT_TAKEN", message)
    )
    await systems.as_user(
        "gosuslugi", "POST", "visits", hours[2].at_gosuslugi(number, Комментарий=CANARY.taken_comment)
    )
    await env.wait_for_record(
        "gosuslugi", "visits", **{"Комментарий": CANARY.taken_comment, "Статус записи": "Отклонена"}
    )
    env.proxies["emias"].reset()
    env.proxies["emias"].respond_with(
        "POST", "/api/v1/visits", 422, error_response("SIM_INVALID_FIELD", message)
    )
    completed = hours[3].at_gosuslugi(number, Комментарий=CANARY.refused_comment)
    await systems.as_user("gosuslugi", "POST", "visits", completed | {"Статус записи": "Завершён"})
    await wait_for_count(env, "visit", "refused")
    env.proxies["emias"].reset()


def error_response(code: str, message: str) -> dict[str, Any]:
    """Return an error response whose text repeats personal data, which is the worst case."""
    return {
        "error": {
            "code": code,
            "description": message,
            "type": "BUSINESS",
            "origin": "EMIAS",
            "field": "lastName",
        }
    }


async def wait_for_count(env: CanaryEnv, kind: str, state: str) -> None:
    async def has_any() -> bool:
        return bool((await env.running.status())["kinds"][kind][state])

    await until(has_any, f"a {kind} that is {state}")


async def create_conflict(env: CanaryEnv, portal: str) -> None:
    """Change the last name in both systems and leave the conflict unresolved."""
    await env.run("pause", "policy")
    policy = await env.wait_for_record("emias", "policies", policyNumber=CANARY.policy_number)
    known = (await env.running.status())["kinds"]["policy"]["conflict"]
    await env.systems.change("emias", "policies", str(policy["id"]), lastName=CANARY.new_last_name)
    await env.systems.change("gosuslugi", "policies", portal, Фамилия=CANARY.other_last_name)

    async def disputed() -> bool:
        return bool((await env.running.status())["kinds"]["policy"]["conflict"] > known)

    await until(disputed, "a dispute about a name")
    await env.run("resume", "policy")
