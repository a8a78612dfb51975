"""An error in a custom template is reported with its file, line and cause, and without a record's values."""

from pathlib import Path

import pytest
from msgspec.structs import replace
from structlog.testing import capture_logs

from medmost.domain.errors import Fatal
from medmost.features.daily_work.status.cli import print_status
from medmost.features.daily_work.status.collect import current_status
from medmost.features.daily_work.status.warnings import concerns
from medmost.features.federal.documents.cda.editions import load_editions
from medmost.features.federal.documents.cda.render import codes_used
from medmost.features.setup.checks.federal_services import check_services
from medmost.store.records.outbox import deliveries
from support.console.server import app_of
from support.documents.clinic import DRAFTS, clinic, deliver, edit_template, record, restart, waiting
from support.documents.samples import example, make

UNKNOWN = "documents/narrative.xml, line 10: the field record.observations[0].method does not exist"


def write(folder: Path, name: str, content: bytes) -> None:
    (folder / "186").mkdir(exist_ok=True)
    (folder / "186" / name).write_bytes(content)


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("{{ record.nothing }}", "the field record.nothing does not exist"),
        ("{{ patient['nothing'].more }}", "the field patient.nothing does not exist"),
        ("{{ nothing }}", "'nothing' is undefined"),
        ("{% if %}", "Expected an expression"),
        ("{{ record.title | nothing }}", "No filter named 'nothing'"),
        ("{{ patient.last_name | day }}{{ record.title | time }}", "ValueError"),
        ("{{ {}[record.title | string] }}", "there is no item with this key"),
        ('{% set oid = "1.2.3" %}{{ code(oid, "1") }}', "OID as a quoted literal"),
        ("Заголовок".encode("cp1251"), "not in UTF-8"),
    ],
)
def test_error_names_the_included_file_and_its_line(tmp_path: Path, text: str | bytes, reason: str) -> None:
    write(tmp_path, "document.xml", b'<a>{% include "part.xml" %}</a>')
    write(tmp_path, "part.xml", b"\n\n" + (text.encode() if isinstance(text, str) else text))
    with pytest.raises(Fatal) as raised:
        make(
            "result",
            example("result"),
            example("policy", last_name="Константинопольская"),
            editions=load_editions(tmp_path),
        )
    message = raised.value.en
    assert f"{tmp_path}/186/part.xml, line 3: " in message
    assert reason in message
    assert "Константинопольская" not in message
    assert example("result")["title"] not in message


def test_code_is_not_taken_for_the_oid_of_a_dictionary(tmp_path: Path) -> None:
    write(tmp_path, "document.xml", b'{{ code(oid, "DOCTOR") }}{{ code("1.2", "7") }}')
    assert codes_used(load_editions(tmp_path)["186"]) == {"1.2": {"7"}}


async def template_findings(env, folder: Path) -> list[str]:
    app = app_of(env, folder)
    app.drafts = DRAFTS[env.engine]
    return [str(finding) for finding in await check_services(app) if finding.code == "MM-DOC-TEMPLATE"]


async def test_unknown_field_is_reported_until_a_restart_with_a_correct_template(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("MEDMOST_LANG", "en")
    edit_template(tmp_path, "narrative.xml", "{{ test.name }}", "{{ test.method }}")
    async with clinic(tmp_path) as env:
        for number in "12":
            env.emias.put("result", record("result", document_id=number))
        await env.engine.poll_once()
        (finding,) = await template_findings(env, tmp_path)  # before any delivery
        assert UNKNOWN in finding
        with capture_logs() as logs:
            await deliver(env)
        assert [UNKNOWN in entry["why"] for entry in logs if "template" in entry["event"]] == [True]
        assert await env.database.read(lambda tx: deliveries.count_waiting_for(tx, "MM-DOC-TEMPLATE")) == 2
        status = await current_status(env.engine)
        assert (status.healthy, await template_findings(env, tmp_path)) == (False, [finding])
        print_status(replace(status, kinds={}))
        assert "record.observations[0].method" in capsys.readouterr().out
        (concern,) = concerns(status, [], "en", {})
        assert (concern.code, UNKNOWN in concern.parts[0].name) == ("MM-DOC-TEMPLATE", True)

        (tmp_path / "documents/narrative.xml").unlink()
        await restart(env, tmp_path)
        assert len(await waiting(env)) == 2
        assert ((await current_status(env.engine)).healthy, await template_findings(env, tmp_path)) == (
            True,
            [],
        )
