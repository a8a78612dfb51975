"""A registered document gets a new version for another doctor, but not for another name of its doctor."""

from contextlib import asynccontextmanager

import pytest

from medmost.store.channels import documents
from medmost.sync.inbound import single_record
from medmost.sync.pairs import replan
from support.documents.clinic import clinic, deliver, record, sign, sign_all, signature, waiting
from support.fakes.remd import Register
from support.memory.results import withdraw_consent
from support.memory.visits import ANNA

pytestmark = pytest.mark.slow

COLLEAGUE = "11223344595"
RENAMED = {"doctor_name": "Новиков А. Д.", "doctor_last_name": "Новиков"}


class Laboratory:
    """One record, which is registered if it is signed."""

    def __init__(self, env, register, folder, kind) -> None:
        self.env, self.register, self.folder, self.kind = env, register, folder, kind
        self.ref = env.emias.put(kind, record(kind))

    async def edit(self, **fields) -> None:
        self.env.emias.edit(self.kind, self.ref, **record(self.kind, **fields))
        await deliver(self.env)

    async def finish(self) -> list[str]:
        """Sign and register everything, and return the registered versions."""
        for _ in range(3):
            await deliver(self.env)
            await sign_all(self.env, self.folder)
            await self.register.work()
        assert await self.env.states(self.kind) == {"level": 1}
        assert set(await self.env.database.read(documents.count)) == {"registered"}
        return [file.decode() for file in self.register.registered.values()]


@asynccontextmanager
async def registered(folder, kind="result"):
    register = Register()
    async with clinic(folder, remd=register.at(folder)) as env:
        register.connect(env)
        laboratory = Laboratory(env, register, folder, kind)
        assert len(await laboratory.finish()) == 1
        yield laboratory


def as_released(patch) -> None:
    patch.setattr(replan, "compare_doctors", lambda *_: None)
    patch.setattr(single_record, "record_edit", lambda *_: None)


async def test_new_name_appears_only_with_the_next_correction(tmp_path) -> None:
    async with registered(tmp_path) as laboratory:
        await laboratory.edit(**RENAMED, doctor_snils="087-654-303 00")
        assert len(await laboratory.finish()) == 1
        await withdraw_consent(laboratory.env)
        await laboratory.env.link(ANNA)
        await laboratory.env.synchronize()
        assert len(await laboratory.finish()) == 1
        await laboratory.edit(**RENAMED, conclusion="Анемия")
        _, second = await laboratory.finish()
        assert ("Новиков" in second, "Анемия" in second, "Зверев" in second) == (True, True, False)


@pytest.mark.parametrize(("kind", "names"), [("result", RENAMED), ("result", {}), ("vaccination", {})])
async def test_another_doctor_signs_a_new_version(tmp_path, kind, names) -> None:
    async with registered(tmp_path, kind) as laboratory:
        await laboratory.edit(**names, doctor_snils=COLLEAGUE)
        assert [document.contents.doctor for document in await waiting(laboratory.env)] == [COLLEAGUE]
        assert len(await laboratory.finish()) == 2


async def test_doctor_who_is_replaced_during_a_registration_gets_the_last_version(tmp_path) -> None:
    async with registered(tmp_path) as laboratory:
        await laboratory.edit(doctor_snils=COLLEAGUE)
        await sign_all(laboratory.env, tmp_path)
        await laboratory.edit()
        signers = [
            COLLEAGUE in file.partition("<legalAuthenticator")[2] for file in await laboratory.finish()
        ]
        assert signers == [False, True, False]


async def test_upgrade_signs_nothing_for_an_earlier_change_of_doctor(tmp_path) -> None:
    async with registered(tmp_path) as laboratory:
        with pytest.MonkeyPatch.context() as patch:
            as_released(patch)
            await laboratory.edit(doctor_snils=COLLEAGUE)
        await laboratory.edit(doctor_snils=COLLEAGUE, device="XN-2000")
        assert len(await laboratory.finish()) == 1


async def test_upgrade_keeps_the_signature_of_a_version_for_a_new_name(tmp_path) -> None:
    async with registered(tmp_path) as laboratory:
        with pytest.MonkeyPatch.context() as patch:
            as_released(patch)
            await laboratory.edit(**RENAMED)
            (document,) = await waiting(laboratory.env)
        await sign(laboratory.env, document, await signature(tmp_path, document.contents.file))
        assert (await laboratory.finish())[1:] == [document.contents.file.decode()]
