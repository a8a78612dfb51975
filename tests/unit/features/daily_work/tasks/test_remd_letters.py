"""A letter about a document gives its recipient the details that РЭМД uses."""

from pathlib import Path

import pytest

from medmost.dispatch import run
from medmost.features.daily_work.tasks.schemas import ListTasks, ShowLetter, ShowTask, WriteLetter
from medmost.features.records.pairs.schemas import FindPairs, ShowCard
from support.console.server import app_of
from support.documents.clinic import clinic, deliver, record, sign_all
from support.documents.samples import example
from support.fakes.fer_hub import BORIS
from support.fakes.remd import Register


async def only_letter(app):
    (task,) = await run(app, ListTasks())
    details = await run(app, ShowTask(task.id))
    (recipient,) = details.recipients
    await run(app, WriteLetter(task.id, recipient.id))
    (group,) = await run(app, ShowLetter(task.id, recipient.id, "en"))
    return details, group


@pytest.mark.parametrize("is_moved", [False, True])
async def test_withdrawal_is_requested_from_the_operator_by_number(tmp_path: Path, is_moved: bool) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        ref = env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work()
        if is_moved:
            env.emias.edit("result", ref, policyNumber=BORIS)
        else:
            env.emias.edit("result", ref, confidentialityCode="NOPAT")
        await deliver(env)
        app = app_of(env, tmp_path)
        details, group = await only_letter(app)
        (number,) = (await run(app, ShowCard(details.records[0].pair))).remd_numbers
        assert (details.recipients[0].name["en"], group.request) == ("REMD operator", "remd_withdrawal")
        assert group.remark.startswith(f"REMD number: {number},")
        assert group.remark.endswith("OID: 1.2.643.5.1.13.13.12.2.77.10425")
        assert [row.pair for row in await run(app, FindPairs(number))] == [details.records[0].pair]


async def test_letter_gives_each_record_its_own_reason(tmp_path: Path) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        for number in ("Фамилия", "Отчество"):
            env.emias.put("result", record("result", document_id=number))
            await deliver(env)
            await sign_all(env, tmp_path)
            await register.work("PATIENT_MPI_MISMATCH", number)
        _, group = await only_letter(app_of(env, tmp_path))
        reasons = {line.number: line.refused.rpartition(" ")[2] for line in group.lines}
        assert reasons == {"Фамилия": "Фамилия", "Отчество": "Отчество"}


@pytest.mark.parametrize(
    ("code", "asks"), [("PERSON_POST_IN_FRMR_MISMATCH", "remd_doctor"), ("VALIDATION_ERROR", "refused")]
)
async def test_doctor_is_named_if_their_details_were_rejected(tmp_path: Path, code: str, asks: str) -> None:
    register = Register()
    async with clinic(tmp_path, remd=register.at(tmp_path)) as env:
        register.connect(env)
        env.emias.put("result", record("result"))
        await deliver(env)
        await sign_all(env, tmp_path)
        await register.work(code)
        _, group = await only_letter(app_of(env, tmp_path))
        assert group.request == asks
        assert (example("result")["doctor_last_name"] in group.remark) == (asks == "remd_doctor")
