"""Each rejection by РЭМД goes to the party that can fix it, and costs a signature only if it must."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from medmost.dispatch import run
from medmost.domain.errors import Transient
from medmost.domain.states import DocumentState
from medmost.features.daily_work.status.collect import current_status
from medmost.features.daily_work.status.connections import _channel_connection
from medmost.features.daily_work.status.warnings import concerns
from medmost.features.daily_work.tasks.causes import advice_for
from medmost.features.daily_work.tasks.schemas import ListTasks, ShowTask
from medmost.features.federal.documents import signing_queue
from medmost.features.federal.documents.channel import RemdChannel
from medmost.features.federal.documents.remd.callbacks import apply_result
from medmost.features.federal.documents.remd.client import _classify_errors
from medmost.features.federal.documents.remd.error_table import load_error_actions
from medmost.features.federal.documents.schemas import ListDocuments
from medmost.features.records.pairs.schemas import ReleasePair
from medmost.store.channels import documents
from medmost.store.records import pairs
from medmost.translation import verbatim
from support.console.server import app_of
from support.documents.clinic import clinic, deliver, load_dictionaries, record, sign_all, waiting
from support.documents.samples import samples
from support.fakes.remd import Register
from support.memory.app import ManualClock, MemoryEnv

pytestmark = pytest.mark.slow

SECTIONS = "1.2.643.5.1.13.13.99.2.197"
POSITIONS = "1.2.643.5.1.13.13.11.1002"
BAD_CERTIFICATE = ("SIGNATURE_VERIFICATION_ERROR", "ЭП МО не верна: сертификат отозван")
ONE_CODE_PER_CATEGORY = {action.next: code for code, action in load_error_actions().items()}


class Site:
    """A clinic whose doctor signs every document that is offered."""

    def __init__(self, env: MemoryEnv, register: Register, clock: ManualClock, folder: Path) -> None:
        self.env = env
        self.register = register
        self.clock = clock
        self.folder = folder
        self.app = app_of(env, folder)
        self.signatures = 0

    async def add(self, number: str = "LAB-1") -> str:
        ref = self.env.emias.put("result", record("result", document_id=number, conclusion=number))
        await self.advance(1)
        return ref

    async def advance(self, seconds: float = 120, *, signs: bool = True) -> None:
        self.clock.at += seconds
        await deliver(self.env)
        if signs:
            self.signatures += len(await waiting(self.env))
            await sign_all(self.env, self.folder)

    async def release(self) -> None:
        ids = await self.env.database.read(lambda tx: pairs.latest_ids(tx, "result", 10))
        await self.env.database.write(lambda tx: signing_queue.release(tx, self.env.context, ids))
        await self.advance()

    async def update_dictionary(self, oid: str) -> None:
        await load_dictionaries(self.env, {oid: replace(samples()[oid], version="99.1")})
        await self.advance()

    async def reject_only(self, *numbers: str) -> None:
        """Register the submitted documents, except for these, whose organization's signature is rejected."""
        for uid, (message, _) in list(self.register.cards.items()):
            file = (await self.register.file(uid)).decode()
            if any(number in file for number in numbers):
                del self.register.cards[uid]
                await self.register.send_result(uid, message, *BAD_CERTIFICATE)
        await self.register.work()

    async def rejected_organizations(self) -> list[str]:
        return [entry.code for entry in (await current_status(self.env.engine)).rejected_organizations]


@pytest.fixture
async def site(tmp_path: Path) -> AsyncIterator[Site]:
    register = Register()
    clock = ManualClock()
    async with clinic(tmp_path, clock=clock, remd=register.at(tmp_path)) as env:
        register.connect(env)
        yield Site(env, register, clock, tmp_path)


@pytest.mark.parametrize("category", sorted(ONE_CODE_PER_CATEGORY.keys() - {"done"}))
async def test_document_is_registered_after_a_rejection_of_any_category(site: Site, category: str) -> None:
    await site.add()
    await site.register.work(ONE_CODE_PER_CATEGORY[category])
    await site.advance()
    if await run(site.app, ListTasks()):
        assert not site.register.cards
        await site.release()
    await site.register.work()
    assert await site.env.states("result") == {"level": 1}
    assert site.signatures == 1 + (category in ("signature", "new_signature", "version", "forbidden_version"))


async def test_rejected_signature_returns_to_its_doctor_with_the_reason(site: Site) -> None:
    await site.add()
    await site.register.work("SIGNATURE_VERIFICATION_ERROR", "Сертификат отозван")
    await site.advance(signs=False)
    (document,) = await waiting(site.env)
    reason = document.contents.return_reason
    assert (reason.is_signature_rejected, reason.detail.endswith("Сертификат отозван")) == (True, True)
    assert await run(site.app, ListTasks()) == []
    (line,) = (await run(site.app, ListDocuments(state="refused"))).rows
    assert line.rejection == load_error_actions()["SIGNATURE_VERIFICATION_ERROR"].ru  # without values


@pytest.mark.parametrize(
    ("code", "party"), [("SIGNATURE_VERIFICATION_ERROR", "clinic"), ("CANT_REG_VERSION", "shift_lead")]
)
async def test_doctor_is_not_asked_without_end(site: Site, code: str, party: str) -> None:
    await site.add()
    for _ in range(5):
        await site.register.work(code)
        await site.advance()
    (task,) = await run(site.app, ListTasks())
    assert (site.signatures, task.parties) == (3, [party])
    await site.release()
    await site.register.work()
    assert await site.env.states("result") == {"level": 1}


async def test_corrected_record_can_return_to_its_doctor_again(site: Site) -> None:
    ref = await site.add()
    for _ in range(2):
        await site.register.work("SIGNATURE_VERIFICATION_ERROR")
        await site.advance()
    await site.register.work("NO_SNILS")
    site.env.emias.edit("result", ref, conclusion="Исправлено")
    await site.advance()
    await site.register.work("SIGNATURE_VERIFICATION_ERROR")
    await site.advance()
    assert (site.signatures, await run(site.app, ListTasks())) == (5, [])


async def test_another_doctor_does_not_get_the_reason(site: Site) -> None:
    ref = await site.add()
    await site.register.work("SIGNATURE_VERIFICATION_ERROR")
    site.env.emias.edit("result", ref, doctor=record("result")["doctor"] | {"snils": "11223344595"})
    await site.advance(signs=False)
    (document,) = await waiting(site.env)
    assert (document.contents.doctor, document.contents.return_reason) == ("11223344595", None)


async def test_stopped_document_keeps_its_signature_despite_other_errors(site: Site) -> None:
    await site.add()
    ((uid, (message, _)),) = site.register.cards.items()
    del site.register.cards[uid]
    response = _classify_errors([("DIGEST_MISMATCH", ""), BAD_CERTIFICATE], load_error_actions())
    await site.env.database.write(lambda tx: apply_result(tx, site.env.context, (uid, message), response))
    await site.advance()
    await site.register.work()
    assert (await site.env.states("result"), site.signatures) == ({"level": 1}, 1)


async def test_forbidden_correction_gets_a_task_after_one_signature(site: Site) -> None:
    ref = await site.add()
    await site.register.work()
    site.env.emias.edit("result", ref, conclusion="Исправлено")
    for _ in range(3):
        await site.advance()
        await site.register.work("RESTRICT_NEW_VERSION")
        site.env.emias.edit("result", ref, conclusion="Исправлено")  # a new version with the same values
    await site.advance()
    await site.register.work("RESTRICT_NEW_VERSION")
    await site.update_dictionary(SECTIONS)
    (task,) = await run(site.app, ListTasks())
    assert (site.signatures, task.parties) == (2, ["portal"])
    details = await run(site.app, ShowTask(task.id))
    assert "RESTRICT_NEW_VERSION" in details.records[0].refused
    assert details.recipients[0].name["en"] == "REMD operator"
    await site.release()
    await site.register.work()
    (file,) = site.register.latest().values()
    assert b'<versionNumber value="3"/>' in file


@pytest.mark.parametrize(
    ("code", "party", "advice"),
    [("NO_SNILS", "clinic", "Fix the cause"), ("INVALID_DICTIONARY", "shift_lead", "dictionaries load")],
)
async def test_rejected_correction_goes_to_its_party(site: Site, code: str, party: str, advice: str) -> None:
    ref = await site.add()
    await site.register.work()
    site.env.emias.edit("result", ref, conclusion="Исправлено")
    await site.advance()
    await site.register.work(code)
    await site.advance()
    (task,) = await run(site.app, ListTasks())
    assert (task.parties, task.severity, task.detail) == ([party], "critical", f"gosuslugi {code}")
    assert advice in advice_for(task, "en")[0]
    await run(site.app, ReleasePair(pair=(await run(site.app, ShowTask(task.id))).records[0].pair))
    await site.advance()
    await site.register.work()
    assert (await site.env.states("result"), site.signatures) == ({"level": 1}, 2)


async def test_bad_certificate_of_the_organization_is_an_incident(site: Site) -> None:
    for number in ("LAB-1", "LAB-2"):
        await site.add(number)
    await site.register.work(*BAD_CERTIFICATE)
    await site.add("LAB-3")
    assert not site.register.cards
    status = await current_status(site.env.engine)
    assert (status.healthy, _channel_connection(status, "remd", "en").works) == (False, False)
    assert [concern.code for concern in concerns(status, [], "en", {})] == ["MM-REMD-CERTIFICATE"]
    signed = await site.env.database.read(
        lambda tx: documents.in_state(tx, site.env.context.cipher, DocumentState.SIGNED, 10)
    )
    assert [document.contents.by_organization for document in signed] == [None] * 3  # for a new certificate
    for _ in range(2):
        await site.advance()
        await site.register.work()
    assert (await site.env.states("result"), site.signatures) == ({"level": 3}, 3)
    assert await site.rejected_organizations() == []


async def test_one_odd_rejection_pauses_no_clinic(site: Site) -> None:
    await site.add("ODD")
    for _ in range(3):
        await site.reject_only("ODD")
        await site.advance(900)
    await site.reject_only("ODD")
    assert await site.rejected_organizations() == ["MM-REMD-CERTIFICATE"]
    await site.add("LAB-2")
    await site.reject_only("ODD")
    assert len(site.register.registered) == 1
    await site.advance()
    await site.reject_only("ODD")
    (task,) = await run(site.app, ListTasks())
    assert (task.parties, await site.rejected_organizations()) == (["shift_lead"], [])
    await site.release()
    await site.register.work()
    assert (await site.env.states("result"), site.signatures) == ({"level": 2}, 2)


async def test_odd_documents_do_not_take_every_probe(site: Site) -> None:
    for number in ("ODD-1", "ODD-2"):
        await site.add(number)
    await site.reject_only("ODD")
    await site.add("LAB-3")
    for _ in range(15):
        await site.advance(5)
        await site.reject_only("ODD")
    assert await site.env.states("result") == {"level": 1, "refused": 2}


async def test_incident_ends_if_no_document_is_waiting(site: Site) -> None:
    ref = await site.add()
    await site.register.work("ORG_NOT_FOUND_IN_FRMO")
    site.env.emias.remove("result", ref)
    await site.advance(3600)
    assert await site.rejected_organizations() == ["ORG_NOT_FOUND_IN_FRMO"]
    await site.advance(86_400)
    assert await site.rejected_organizations() == []


@pytest.mark.parametrize("code", ["PERSON_POST_IN_FRMR_MISMATCH", "VALIDATION_ERROR"])
async def test_unneeded_dictionary_costs_no_signature(site: Site, code: str) -> None:
    await site.add()
    await site.register.work(code)
    await site.update_dictionary(SECTIONS)
    await site.release()
    assert (site.signatures, len(site.register.received)) == (1, 2)
    await site.register.work("INVALID_DICTIONARY_VERSION")  # the released file has the old version
    await site.advance()
    await site.register.work()
    assert (await site.env.states("result"), site.signatures) == ({"level": 1}, 2)


async def test_only_the_named_dictionary_returns_a_document(site: Site) -> None:
    await site.add()
    await site.register.work("INVALID_DICTIONARY_VERSION", f"Справочник OID [{SECTIONS}]. Требуется: [99.1]")
    (task,) = await run(site.app, ListTasks())
    assert (task.parties, (await run(site.app, ShowTask(task.id))).recipients) == (["shift_lead"], [])
    await site.update_dictionary(POSITIONS)
    assert site.signatures == 1
    await load_dictionaries(site.env, {SECTIONS: replace(samples()[SECTIONS], version="99.1")})
    await site.advance(signs=False)
    (document,) = await waiting(site.env)
    reason = document.contents.return_reason
    assert (reason.is_signature_rejected, SECTIONS in reason.detail) == (False, True)


async def test_only_a_replaced_file_has_a_reason(site: Site) -> None:
    ref = await site.add()
    await site.register.work("SIGNATURE_VERIFICATION_ERROR")
    await site.advance()
    await site.register.work()
    site.env.emias.edit("result", ref, conclusion="Исправлено")
    await site.advance(signs=False)
    (correction,) = await waiting(site.env)
    assert correction.contents.return_reason is None


@pytest.mark.parametrize(
    "second_result", ["", "CANT_REG_VERSION", "SIGNATURE_VERIFICATION_ERROR", "NO_SNILS"]
)
async def test_registration_counts_for_an_earlier_message(site: Site, second_result: str) -> None:
    await site.add()
    ((uid, (first, _)),) = site.register.cards.items()
    file = await site.register.file(uid)
    for _ in range(7):
        await site.advance(3601)
    second, _ = site.register.cards.pop(uid)
    assert second != first
    site.register.registered[uid] = file
    if second_result:
        await site.register.send_result(uid, second, second_result)
        await site.advance(30, signs=False)
    await site.register.send_result_of_message(first, uid)
    await site.advance()
    assert (await site.env.states("result"), site.signatures) == ({"level": 1}, 1)
    assert await site.env.database.read(documents.count) == {"registered": 1}


async def test_own_registration_is_not_taken_for_another_version(site: Site) -> None:
    await site.add()
    (uid,) = site.register.cards
    file = await site.register.file(uid)
    for _ in range(7):
        await site.advance(3601)
    site.register.registered[uid] = file  # the result of the first message is lost
    await site.register.work("CANT_REG_VERSION")
    await site.advance()
    assert (await site.env.states("result"), site.signatures) == ({"level": 1}, 1)


async def test_interrupted_delivery_offers_only_the_current_values(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def interrupted(*_: object) -> None:
        raise Transient("MM-SYS-DOWN", verbatim("killed"), arrived=True)

    with monkeypatch.context() as patch:
        patch.setattr(RemdChannel, "write", interrupted)
        ref = await site.add()
    site.env.emias.edit("result", ref, conclusion="Исправлено")
    for _ in range(3):
        await site.advance(3601)
        await site.register.work()
    assert (await site.env.states("result"), site.signatures) == ({"level": 1}, 1)
    (file,) = site.register.registered.values()
    assert "Исправлено" in file.decode()
