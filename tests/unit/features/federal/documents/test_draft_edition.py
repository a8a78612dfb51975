"""The draft of edition 220 sends only what the ministry's rules accept."""

import asyncio
import re
import shutil
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest
from lxml import etree
from typer.testing import CliRunner

from medmost.dispatch import run
from medmost.domain.errors import Fatal
from medmost.domain.states import DocumentState
from medmost.features.daily_work.tasks.schemas import ListTasks
from medmost.features.federal.documents import cli
from medmost.features.federal.documents.cda.parse import read_header
from medmost.features.federal.documents.cda.preview import read_preview
from medmost.features.federal.documents.rules import validator
from medmost.features.federal.documents.rules.install import install_package
from medmost.features.federal.documents.rules.package import Package
from medmost.features.federal.documents.service import check_latest
from medmost.store.channels import documents
from support.console.server import CONFIG, app_of
from support.documents.clinic import DRAFTS, clinic, deliver, record, restart, sign_all, waiting
from support.documents.packages import TEMPLATE_ID, write_package
from support.documents.samples import EDITIONS, example, make
from support.fakes.remd import Register
from support.memory.app import ManualClock
from support.paths import SHARED

pytestmark = pytest.mark.slow
PACKAGE_290 = SHARED / "schemas" / "semd-package-290"
DRAFT = {"vaccination": ("220",)}
NO_DOC_NUMBER = """<pattern><rule context="encompassingEncounter">
<assert test="count(*:DocNumber)=0">У1-20. Лишний элемент</assert></rule></pattern>"""
UNEVALUATED = (
    """<pattern><rule context="title"><assert test="xs:integer(.) = 1">У1-6</assert></rule></pattern>"""
)


def package(folder: Path, patterns: str = "", template_id: str = EDITIONS["220"].template_id) -> Path:
    file = write_package(folder, patterns)
    file.write_bytes(file.read_bytes().replace(TEMPLATE_ID.encode(), template_id.encode()))
    return file


def archive(folder: Path, name: str, *arguments: str) -> Path:
    package(folder / name, *arguments)
    return Path(shutil.make_archive(str(folder / name), "zip", folder / name))


@pytest.fixture
async def env(tmp_path: Path):
    async with clinic(tmp_path, editions=DRAFT, clock=ManualClock()) as env:
        yield env
        await DRAFTS[env.engine].validator.aclose()


@pytest.fixture
def command(env, tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    """Return a function that runs the command, with the environment in place of a running service."""
    monkeypatch.setenv("MEDMOST_LANG", "en")
    monkeypatch.setenv("COLUMNS", "300")
    monkeypatch.setattr(cli, "load_command_config", lambda _: SimpleNamespace(folder=tmp_path))

    async def invoke(*arguments: Path):
        app = app_of(env, tmp_path, CONFIG)
        app.drafts = DRAFTS[env.engine]
        loop = asyncio.get_running_loop()

        def perform(_, request):
            response = asyncio.run_coroutine_threadsafe(run(app, request), loop).result()
            return request.exit_code(response), msgspec.to_builtins(response)

        monkeypatch.setattr(cli, "perform", perform)
        return await asyncio.to_thread(CliRunner().invoke, cli.app, ["vaccinations", *map(str, arguments)])

    return invoke


@pytest.mark.parametrize("has_records", [False, True])
async def test_passing_package_is_installed(env, command, tmp_path: Path, has_records: bool) -> None:
    if has_records:
        env.emias.put("vaccination", record("vaccination"))
        await env.engine.poll_once()
    assert "not installed" in (await command()).output
    result = await command(archive(tmp_path, "good"))
    assert (result.exit_code, "examples" in result.output) == (0, not has_records), result.output
    assert f"rules: {1 if has_records else 3}" in result.output
    assert not (tmp_path / "documents").exists()
    assert await env.database.read(documents.count) == {}


async def test_violation_names_its_line_in_a_copy_of_the_template(command, tmp_path: Path) -> None:
    result = await command(archive(tmp_path, "strict", NO_DOC_NUMBER))
    ((name, line),) = re.findall(r"(\S+):(\d+): У1-20", result.output)
    template = tmp_path / "documents/220/document.xml"
    assert (result.exit_code, Path(name)) == (1, template)
    assert "<encompassingEncounter>" in template.read_text().splitlines()[int(line) - 1]
    template.write_text(re.sub(r"<medService:DocNumber>.*", "", template.read_text()))
    assert (await command()).exit_code == 0


async def test_other_template_id_can_be_entered_in_the_copy(command, tmp_path: Path) -> None:
    result = await command(archive(tmp_path, "other", "", "1.2.3"))
    assert (result.exit_code, "template_id 1.2.3" in result.output) == (1, True)
    file = tmp_path / "documents/220/edition.yaml"
    file.write_text(file.read_text().replace(EDITIONS["220"].template_id, "1.2.3"))
    assert (await command()).exit_code == 0


def test_unusable_archive_does_not_replace_the_package(tmp_path: Path) -> None:
    install_package(archive(tmp_path, "good"), tmp_path)
    before = {file: file.read_bytes() for file in (tmp_path / "rules").rglob("*.sch")}
    (tmp_path / "text.zip").write_text("not an archive")
    for file in (tmp_path / "text.zip", tmp_path / "absent.zip", archive(tmp_path, "other", "", "1.2.3")):
        with pytest.raises(Fatal, match="MM-CLI-FILE"):
            install_package(file, tmp_path)
    assert {file: file.read_bytes() for file in (tmp_path / "rules").rglob("*.sch")} == before


@pytest.mark.parametrize("fault", ["missing", "unusable", "crash"])
async def test_documents_wait_under_one_task_for_a_usable_package(env, tmp_path: Path, fault: str) -> None:
    for dose in (1, 2):
        env.emias.put("vaccination", record("vaccination", dose=dose))
    app = app_of(env, tmp_path, CONFIG)
    app.drafts = DRAFTS[env.engine]
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(validator, "RESTART_SECONDS", 0.0)
        if fault != "missing":
            package(tmp_path / "rules/220", "<broken" * (fault == "unusable"))
        if fault == "crash":
            patch.setattr(validator, "_PROGRAM", "medmost.absent")
        await deliver(env)
        assert await waiting(env) == []
        assert [(task.cause, task.count) for task in await run(app, ListTasks())] == [("rules", 2)]
        checked = await check_latest(app, ["vaccination"], 10)
        assert (checked.whole, bool(checked.package_errors)) == (0, True)
    if fault == "crash":
        env.context.clock.at += 601
    else:
        install_package(archive(tmp_path, "good"), tmp_path)
    await deliver(env)
    assert [document.edition for document in await waiting(env)] == ["220", "220"]


@pytest.mark.parametrize("patterns", [NO_DOC_NUMBER, UNEVALUATED])
async def test_document_that_does_not_pass_every_rule_is_rejected(env, tmp_path: Path, patterns: str) -> None:
    package(tmp_path / "rules/220", patterns)
    env.emias.put("vaccination", record("vaccination"))
    await deliver(env)
    assert (await waiting(env), await env.states("vaccination")) == ([], {"refused": 1})


async def test_vaccination_is_registered_after_the_command_has_passed(env, command, tmp_path: Path) -> None:
    register = Register()
    register.connect(env)
    env.emias.put("vaccination", record("vaccination", series="Т-4471"))
    await deliver(env)
    assert await waiting(env) == []
    assert (await command(archive(tmp_path, "good"))).exit_code == 0
    await DRAFTS[env.engine].validator.aclose()
    await restart(env, tmp_path, remd=register.at(tmp_path), editions=DRAFT)
    await sign_all(env, tmp_path)
    ((uid, (_, card)),) = register.cards.items()
    assert card.text("kind") == "220"
    await register.work()
    assert await env.states("vaccination") == {"level": 1}
    file = await register.file(uid)
    assert read_header(file).template_id == EDITIONS["220"].template_id
    assert "Т-4471" in " ".join(read_preview(file).lines)


async def test_only_unsigned_first_versions_need_the_package(env, tmp_path: Path) -> None:
    package(tmp_path / "rules/220")
    ref = env.emias.put("vaccination", record("vaccination"))
    await deliver(env)
    await sign_all(env, tmp_path)
    env.emias.put("vaccination", record("vaccination", dose=2))
    await deliver(env)
    await DRAFTS[env.engine].validator.aclose()
    shutil.rmtree(tmp_path / "rules")
    register = Register()
    register.connect(env)
    await restart(env, tmp_path, remd=register.at(tmp_path), editions=DRAFT)
    await register.work()
    assert await env.database.read(documents.count) == {DocumentState.REGISTERED: 1}
    env.emias.edit("vaccination", ref, series="B2")
    await deliver(env)
    assert [document.version for document in await waiting(env)] == [2]


@pytest.mark.skipif(not PACKAGE_290.is_dir(), reason=f"the ministry's package is missing: {PACKAGE_290}")
@pytest.mark.parametrize("changes", [{}, {"dose": "RV1"}, {"series": None, "reaction": None}])
def test_draft_passes_the_rules_of_a_newer_edition_that_do_not_depend_on_its_type(changes: dict) -> None:
    """The type decides the codes, `documentationOf` and the body, so those of a consultation are used."""
    _, document = make("vaccination", example("vaccination", **changes), among=("220",))
    root = etree.fromstring(document.body)
    sample = etree.fromstring(next(PACKAGE_290.rglob("*.xml")).read_bytes())
    for path, name in (("{*}templateId", "root"), ("{*}code", "code"), ("{*}code/{*}translation", "code")):
        root.find(path).set(name, sample.find(path).get(name))
    root.find("{*}componentOf").addprevious(sample.find("{*}documentationOf"))
    root.replace(root.find("{*}component"), sample.find("{*}component"))
    rules = Package(PACKAGE_290, sample.find("{*}templateId").get("root"))
    assert [violation.en for violation in rules.violations(etree.tostring(root, encoding="unicode"))] == []
