"""What people see in medmost: the operators' tasks with their letters, and the citizen's page `/link`."""

from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import msgspec

from medmost.domain.errors import MedmostError
from medmost.features.citizens.citizen.sessions import CitizenSession
from medmost.systems.gosuslugi.login import EsiaAccount
from medmost.systems.gosuslugi.policy_holders import parse_holders
from simulation.federal.facts import PATRONYMIC, Citizen, Document, iso

if TYPE_CHECKING:
    from simulation.federal.world import World

LETTER = "not_withdrawn"
CALL = "moved_booking"
"""The causes of two tasks: REMD's operator must withdraw a document, or the clinic must call a patient."""


@dataclass
class Task:
    """One record of a task."""

    cause: str
    pair: int | None
    about: set[str]  # the names of records, bookings and citizens
    documents: list[Document]  # those that its letter asks to withdraw


@dataclass
class LinkPage:
    warnings: int  # about copies that are not listed as the citizen's records
    records: list[Any]
    contents: str

    def warns_of_document(self) -> bool:
        return bool(self.warnings) or any(row.warning for row in self.records if row.kind != "visit")

    def warns(self) -> bool:
        return bool(self.warnings) or any(row.warning for row in self.records)

    def shows_time(self, at: int) -> bool:
        return iso(at) in self.contents or str(at) in self.contents


def session_of(citizen: Citizen) -> CitizenSession:
    person = {
        "lastName": citizen.family,
        "firstName": citizen.given,
        "middleName": PATRONYMIC,
        "gender": "F",
        "snils": citizen.snils,
        "birthDate": ".".join(reversed(citizen.born.split("-"))),
    }
    papers = {"elements": [{"type": "MDCL_PLCY", "unitedNumber": citizen.policy, "vrfStu": "VERIFIED"}]}
    holders = parse_holders(citizen.oid, person, papers, {})
    account = EsiaAccount(oid=citizen.oid, trusted=True, holders=holders)
    return CitizenSession(
        state="", verifier="", back=None, lang="en", started_at=0, last_seen_at=0, account=account
    )


async def link_page(world: World, citizen: Citizen) -> LinkPage:
    serve, pages, session = world.service.serve, world.service.pages, session_of(citizen)
    misleading, *_ = await serve(pages.misleading(session, await serve(pages.choices(session))))
    history = await serve(pages.policy_history(session, 0, "en"))
    contents = msgspec.json.encode([misleading, history.flowed], enc_hook=str).decode()
    return LinkPage(len(misleading.wrong), history.flowed, contents)


async def open_tasks(world: World) -> list[Task]:
    tasks = []
    for task in await world.service.ask("tasks.list"):
        details = await world.service.ask("tasks.show", task=task["id"])
        letter = await _letter(world, task["id"]) if LETTER in task["causes"] else []
        if not details["records"]:
            tasks.append(Task(task["cause"], None, set(), []))
        for record in details["records"]:
            remarks = [group["remark"] for group in letter if record["gosuslugi"]["ref"] in group["refs"]]
            documents = world.registry.named_in(" ".join(remarks))
            about = _subjects(world, record) or {document.record for document in documents}
            causes = [item["cause"] for item in details["items"] if item["pair"] == record["pair"]]
            tasks += [
                Task(cause, record["pair"], about, documents if cause == LETTER else [])
                for cause in causes or [task["cause"]]
            ]
    return tasks


async def _letter(world: World, task: str) -> Any:
    """Write to REMD's operator, unless that is done, and return the letter."""
    with suppress(MedmostError):
        await world.service.ask("tasks.write_letter", task=task, recipient="gosuslugi")
    return await world.service.ask("tasks.letter", task=task, recipient="gosuslugi", all_waiting=True)


def _subjects(world: World, record: Any) -> set[str]:
    ref = record["emias"]["ref"]
    if record["kind"] == "policy":
        return {name for name, one in world.citizens.items() if record["key"].endswith(one.policy[-2:])}
    if record["kind"] == "visit":
        id_ = record["gosuslugi"]["ref"]
        return {name for name, booking in world.bookings.items() if ref == booking.ref or id_ == booking.id}
    return {name for name, one in world.records.items() if one.ref == ref}
