"""`documents check` validates documents by the ministry's package in `rules/NUMBER/`."""

import os
import select
import shutil
import socket
import sys
from contextlib import aclosing, nullcontext
from pathlib import Path

import pytest
from lxml import etree
from msgspec.structs import replace
from typer.testing import CliRunner

from medmost.domain.errors import Fatal
from medmost.features.federal.documents import cli
from medmost.features.federal.documents.cda.editions import load_editions
from medmost.features.federal.documents.drafts import DraftBuilder
from medmost.features.federal.documents.rules import validator
from medmost.features.federal.documents.rules.package import Package, UnusablePackage
from medmost.features.federal.documents.schemas import CheckDocuments, ShowDocument
from medmost.features.federal.documents.service import check_documents, show_document
from support.console.server import CONFIG, app_of
from support.documents.clinic import DRAFTS, clinic, deliver, record
from support.documents.packages import NO_ANEMIA, TEMPLATE_ID, XSD, write_package
from support.documents.samples import EDITIONS, example, make
from support.documents.schematron import FOLDER, MISSING
from support.paths import SHARED

PACKAGE_290 = SHARED / "schemas" / "semd-package-290"


async def check(env, folder: Path, capsys, kind: str | None = None, config=CONFIG):
    app = app_of(env, folder, config)
    app.drafts = DRAFTS[env.engine]
    request = CheckDocuments(kind=kind)
    response = await check_documents(app, request)
    capsys.readouterr()
    cli.show_missing_data(response)
    return request.exit_code(response), response, capsys.readouterr().out


@pytest.fixture(autouse=True)
def _english(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MEDMOST_LANG", "en")


@pytest.mark.slow
async def test_violations_are_counted_with_an_example(tmp_path: Path, capsys) -> None:
    write_package(tmp_path / "rules/186")
    async with clinic(tmp_path) as env:
        for number, conclusion in enumerate(["Анемия", "Норма", "Анемия"]):
            env.emias.put("result", record("result", document_id=f"LAB-000{number}", conclusion=conclusion))
        await env.engine.poll_once()
        code, response, output = await check(env, tmp_path, capsys)
        assert (code, response.whole, response.violating, response.lacking) == (1, 1, 2, 0)
        assert (response.passing, "pass the ministry's rules: 1" in output) == (1, True)
        (row,) = response.violations
        assert (row.edition, row.records, row.rule["ru"]) == ("186", 2, "У3-1. Недопустимый текст …")
        assert f" 2 {row.example} У3-1" in " ".join(output.split())
        assert ("Анемия" in output, "LAB-000" in output, response.without_rules) == (
            False,
            False,
            ["170", "174"],
        )
        preview = await show_document(app_of(env, tmp_path), ShowDocument(pair=row.example))
        assert "Анемия" in preview.file


async def test_missing_packages_are_mentioned_once_and_are_no_failure(tmp_path: Path, capsys) -> None:
    async with clinic(tmp_path) as env:
        env.emias.put("result", record("result"))
        await deliver(env)
        code, response, output = await check(env, tmp_path, capsys)
        assert (code, response.whole, output.count("ministry's rules")) == (0, 1, 1)
        assert response.passing == 0
        assert "rules/170/, rules/174/, rules/186/" in output


@pytest.mark.slow
async def test_unusable_package_fails_the_check_even_without_records(tmp_path: Path, capsys) -> None:
    (tmp_path / "rules/170").mkdir(parents=True)
    (tmp_path / "rules/170/package.zip").touch()
    async with clinic(tmp_path) as env:
        code, _, output = await check(env, tmp_path, capsys)
        assert (code, "rules/170 cannot be used: expected CDA.xsd" in output) == (1, True)


async def test_data_type_that_is_not_sent_is_checked_only_on_request(tmp_path: Path, capsys) -> None:
    gosuslugi = replace(CONFIG.systems.gosuslugi, channels={"result": "remd", "vaccination": "none"})
    config = replace(CONFIG, systems=replace(CONFIG.systems, gosuslugi=gosuslugi))
    async with clinic(tmp_path) as env:
        env.emias.put("vaccination", record("vaccination", doctor_snils=None))
        await deliver(env)
        assert (await check(env, tmp_path, capsys, config=config))[0] == 0
        assert (await check(env, tmp_path, capsys, "vaccination", config))[0] == 1


@pytest.mark.parametrize(
    ("fault", "reason"),
    [
        ("two versions", "found 1 and 2"),
        ("no schema", "found 0 and 1"),
        ("truncated", "186 Schematron v.1.sch: "),
        ("other edition", f"are for template_id {TEMPLATE_ID}, but edition.yaml has 1.2.3"),
        ("include", "unsupported elements: include"),
        ("outside", "outside the package"),
        ("no extra", "the rules extra is not installed"),
    ],
)
def test_unusable_package_gives_its_reason(tmp_path: Path, monkeypatch, fault: str, reason: str) -> None:
    folder = tmp_path / "186"
    (tmp_path / "other.xsd").write_text(XSD.format("").replace("ClinicalDocument", "Other"))
    imports = f'<include schemaLocation="{tmp_path}/other.xsd"/>' if fault == "outside" else ""
    rules = write_package(folder, '<include href="a.xml"/>' if fault == "include" else "", imports)
    if fault == "two versions":
        shutil.copy(rules, folder / "old.sch")
    elif fault == "no schema":
        next(folder.rglob("CDA.xsd")).unlink()
    elif fault == "truncated":
        rules.write_bytes(rules.read_bytes()[:-20])
    monkeypatch.setitem(sys.modules, "saxonche", None)
    with pytest.raises(UnusablePackage) as raised:
        Package(folder, "1.2.3" if fault == "other edition" else TEMPLATE_ID)
    assert reason in raised.value.reason.en


@pytest.mark.slow
def test_nothing_is_fetched_from_the_network(tmp_path: Path) -> None:
    document = make("result", example("result"))[1].body.decode()
    with socket.create_server(("127.0.0.1", 0)) as listener:
        url = f"http://127.0.0.1:{listener.getsockname()[1]}/a.xml"
        write_package(tmp_path / "xsd", imports=f'<import namespace="urn:a" schemaLocation="{url}"/>')
        with pytest.raises(UnusablePackage):
            Package(tmp_path / "xsd", TEMPLATE_ID)
        rule = f"""<rule context="realmCode"><assert test="doc('{url}')/a">У1-1</assert></rule>"""
        write_package(tmp_path / "sch", f"<pattern>{rule}</pattern>")
        (violation,) = Package(tmp_path / "sch", TEMPLATE_ID).violations(document)
        assert violation.en == "У1-1 (this rule cannot be evaluated for the document)"
        assert select.select([listener], [], [], 0)[0] == []


@pytest.mark.slow
def test_rules_that_apply_to_nothing_or_do_not_compile_approve_nothing(tmp_path: Path) -> None:
    write_package(tmp_path / "valid")
    document = '<ClinicalDocument xmlns="urn:hl7-org:v3"><a/></ClinicalDocument>'
    (violation,) = Package(tmp_path / "valid", TEMPLATE_ID).violations(document)
    assert violation.en == "no Schematron rule applies to this document"
    write_package(tmp_path / "invalid", NO_ANEMIA.replace("!=", "!!"))
    with pytest.raises(UnusablePackage):
        Package(tmp_path / "invalid", TEMPLATE_ID)


@pytest.mark.slow
@pytest.mark.parametrize(("fault", "reason"), [("timeout", "did not respond"), ("crash", "stopped")])
async def test_failed_validator_makes_the_package_unusable(
    tmp_path: Path, monkeypatch, fault, reason
) -> None:
    write_package(tmp_path / "186")
    async with aclosing(validator.Validator(tmp_path)) as rules:
        assert await rules.load(EDITIONS["186"])
        if fault == "timeout":
            monkeypatch.setattr(validator, "TIMEOUT_SECONDS", 0)
        else:
            rules._runners["186"]._process.kill()
        file = b'<ClinicalDocument xmlns="urn:hl7-org:v3"><effectiveTime/><templateId/></ClinicalDocument>'
        assert await rules.validate(EDITIONS["186"], file) == validator.Verdict()
        assert reason in rules.errors["186"].en

        monkeypatch.undo()
        rules._runners["186"].restart_at -= validator.RESTART_SECONDS
        assert [rule.en for rule in (await rules.validate(EDITIONS["186"], file)).obstacles] == ["У1-3"]


@pytest.mark.slow
@pytest.mark.skipif(not PACKAGE_290.is_dir(), reason=f"the ministry's package is missing: {PACKAGE_290}")
def test_ministrys_sample_passes_and_each_planted_fault_names_its_rule() -> None:
    package = Package(PACKAGE_290, "1.2.643.5.1.13.13.15.13.7")
    sample = next(PACKAGE_290.rglob("*.xml")).read_bytes()
    assert package.violations(etree.tostring(etree.fromstring(sample), encoding="unicode")) == []
    faults = [
        ("{*}setId", None, "У1-10: Элемент ClinicalDocument ОБЯЗАН содержать один [1..1] элемент setId"),
        ("{*}realmCode", "code", "У1-1: Элемент realmCode обязан содержать один атрибут @code"),
        ("{*}recordTarget//{*}patient//{*}family", None, "У1-12.1.7.1.1: Элемент name ДОЛЖЕН"),
        ("{*}recordTarget//{*}id[@root='1.2.643.100.3']", "extension", "соответствующее СНИЛС"),
        ("{*}versionNumber", "value", "XSD: ClinicalDocument/versionNumber/@value: invalid value"),
    ]
    for path, attribute, rule in faults:
        root = etree.fromstring(sample)
        element = root.find(path)
        if attribute:
            element.set(attribute, "Секрет")
        else:
            element.getparent().remove(element)
        found = [violation.en for violation in package.violations(etree.tostring(root, encoding="unicode"))]
        assert sum(rule in text for text in found) == 1, found
        assert len(found) <= 2
        assert "Секрет" not in str(found)


@pytest.mark.slow
@pytest.mark.skipif(not FOLDER.is_dir(), reason=MISSING)
@pytest.mark.parametrize("number", ["186", "174"])
def test_builtin_template_passes_its_package(tmp_path: Path, number: str) -> None:
    shutil.copytree(FOLDER / number, tmp_path / "xsd", copy_function=shutil.copyfile)
    shutil.copyfile(FOLDER / f"{number}.sch", tmp_path / "rules.sch")
    rows = [example("result")["observations"][0] | {"unit": "{INR}"}]
    fields = example("result", **EDITIONS[number].when, study_code="7014145", observations=rows)
    edition, document = make("result", fields | {"conclusion": "Первая\nВторая"})
    assert Package(tmp_path, edition.template_id).violations(document.body.decode()) == []


def test_builtin_templates_are_copied_only_to_a_new_directory(tmp_path: Path) -> None:
    target = tmp_path / "builtin"
    assert CliRunner().invoke(cli.app, ["templates", str(target)]).exit_code == 0
    assert all(
        edition.files.path_of("document.xml").is_relative_to(target)
        for edition in load_editions(target).values()
    )
    (target / "header.xml").write_text("edited")
    assert CliRunner().invoke(cli.app, ["templates", str(target)]).exit_code == 2
    assert (target / "header.xml").read_text() == "edited"


@pytest.mark.parametrize("signed_in_emias", [True, False])
async def test_empty_template_is_accepted_only_for_files_that_are_signed_in_emias(
    tmp_path, signed_in_emias
) -> None:
    (tmp_path / "own/170").mkdir(parents=True)
    (tmp_path / "own/170/document.xml").write_text("\n")
    async with clinic(tmp_path) as env:
        for kind in ("result", "vaccination"):
            env.emias.put(kind, record(kind))
        await env.engine.poll_once()
        app = app_of(env, tmp_path, CONFIG)
        app.drafts = DraftBuilder(
            env.context, load_editions(tmp_path / "own"), signed_in_emias=signed_in_emias
        )
        with nullcontext() if signed_in_emias else pytest.raises(Fatal, match="170"):
            response = await check_documents(app, CheckDocuments())
            assert (response.whole, response.lacking) == (1, 0)


@pytest.mark.slow
def test_package_loads_with_file_names_in_cp866(tmp_path: Path) -> None:
    inner = write_package(tmp_path, imports='<include schemaLocation="types.xsd"/>').parents[1]
    (inner / "xsd/XSD CDA/types.xsd").write_text('<schema xmlns="http://www.w3.org/2001/XMLSchema"/>')
    inner.rename(inner.with_name(os.fsdecode("Протокол 100%20".encode("cp866"))))
    document = '<ClinicalDocument xmlns="urn:hl7-org:v3"><templateId root="1"/></ClinicalDocument>'
    assert [violation.en for violation in Package(tmp_path, TEMPLATE_ID).violations(document)] == ["У1-3"]
