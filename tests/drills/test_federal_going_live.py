"""Follow *Going live* on the federal route, from `init` to a citizen who books and reads a blood count.

This drill runs real commands against the simulator, because the citizen uses its portal. The dictionaries are
the official ones, and the simulated REMD validates documents by the ministry's rules.
"""

import html
import re
import sys
from xml.etree import ElementTree

import pytest

from medmost_stand.official import write_dictionaries
from stand.http_browser import Visitor, new_session
from support.documents import schematron
from support.e2e.empty_simulator import answers_file, empty_simulator
from support.e2e.hub_client import visits
from support.e2e.processes import medmost, until
from support.e2e.production import missing
from support.e2e.user_actions import analysis, ok, policies_at_both
from support.paths import ROOT, SHARED

pytestmark = pytest.mark.slow
EDITIONS_OF_2026 = SHARED / "nsi-2026"
SERVICES = """
[gosuslugi.fer]
hub_url = "{portal}/fer/ErWebService"
[gosuslugi.remd]
url = "{portal}/emdr"
client_entity_id = "5d1a6f0e-1111-4222-8333-444455556666"
reply_to = "{console}/remd"
doctor_command = ["{python}", "-m", "medmost_stand.doctor"]
defaults_confirmed = true
"""
BLOOD_COUNT = [  # the code, name, value, unit and range, as a laboratory spells them
    ("1017128", "Гемоглобин", 109, "г/л", 120, 160),
    ("1017375", "Эритроциты", 4.21, "10*12/л", 3.8, 5.3),
    ("1017979", "Лейкоциты", 6.4, "×10⁹/л", 4, 9),
    ("1017359", "Гематокрит", 36.5, "%", 35, 47),
    ("1017847", "СОЭ", 12, "мм/час", 2, 20),
    ("PLCR", "Крупные тромбоциты", 27.3, "%", 13, 43),
]


async def test_citizen_books_and_reads_a_signed_blood_count(tmp_path):
    if not (schematron.DICTIONARIES.is_dir() and schematron.FOLDER.is_dir() and EDITIONS_OF_2026.is_dir()):
        missing(f"the official dictionaries or rules are missing: {SHARED}")
    options = ["--hub", "--few-faults", "--semd-rules", str(schematron.FOLDER)]
    async with empty_simulator(tmp_path, people=10, seed=7, arguments=options) as systems:
        systems.environ |= {"SUDO_USER": "", "MEDMOST_LANG": "en"}
        citizen = await insured_adult(systems)
        await ok(systems, "access", "--answers", str(await answers_file(systems)), "--register")
        complete_settings(systems)
        await load_dictionaries(systems, tmp_path / "stand-ins")
        async with medmost(systems):
            await check_connection(systems, tmp_path / "protocol")
            await import_consent(systems, citizen, tmp_path / "consents.csv")
            await ok(systems, "migrate", "--dry-run", "--report", str(tmp_path / "plan.html"))
            await ok(systems, "backup", str(tmp_path / "before-writes.db"))
            await ok(systems, "stage", "set", "all", "full", USER="anna")
            await ok(systems, "stage", "approve", "all", USER="boris")
            await ok(systems, "migrate")
            run, *_ = await ok(systems, "runs", "list", "migration", "--json")
            await ok(systems, "runs", "sign", "migration", str(run["id"]), "--by", "Анна, главный врач")

            async with new_session() as session:
                portal = Visitor(systems.urls["gosuslugi"], session)
                await portal.enter(citizen["login"])
                visit = await book(systems, portal)
                assert (visit["policyNumber"], visit["status"]) == (citizen["policy_number"], "BOOKED")
                await read_blood_count(systems, portal, citizen, visit["lpuOid"])
            registered = await ok(systems, "documents", "list", "--state", "registered", "--json")
            assert {row["edition"] for row in registered["rows"]} - {"174"} == {"186"}
            await ok(systems, "audit", "--report", str(tmp_path / "audit.html"))
        assert await systems.effects("gosuslugi", client="medmost") == []  # the exchange API is not used


async def insured_adult(systems):
    """Return a verified adult whose policy both the portal and the clinic know."""
    numbers = {number for number, *_ in await policies_at_both(systems, 5)}
    return next(
        citizen
        for citizen in await systems.citizens()
        if citizen["trusted"] and citizen["age"] >= 18 and citizen["policy_number"] in numbers
    )


def manual_block(section):
    """Return a TOML section as *Going live* prints it."""
    page = (ROOT / "docs/en/going-live.md").read_text("utf-8")
    return re.search(rf"```toml\n({re.escape(section)}[^`]+)", page)[1]


def complete_settings(systems):
    """Follow step 1, and set up the channels."""
    services = SERVICES.format(
        portal=systems.urls["gosuslugi"], console=systems.console, python=sys.executable
    )
    file = systems.folder / "systems.toml"
    limited = re.sub(r"(?m)^base_url.*", r"\g<0>\nper_minute = 30000", file.read_text())
    file.write_text(f"{limited}\n{manual_block('[gosuslugi.channels]')}{services}")
    systems.environ |= {
        "MEDMOST_LEGAL__POLICY_BASIS": "Учебный договор № 1",
        "MEDMOST_LEGAL__BOOKING_BASIS": "Учебный договор № 1",
        "MEDMOST_LEGAL__PAPER_RECIPIENTS": "remd,fer",
    }


async def load_dictionaries(systems, stand_ins):
    """Load every official dictionary, and the simulator's sample of each one that has no public copy."""
    official = {file.stem for file in schematron.DICTIONARIES.glob("*.csv")}
    write_dictionaries(stand_ins)
    for oid in official:
        (stand_ins / f"{oid}.json").unlink(missing_ok=True)
    await ok(systems, "dictionaries", "load", str(schematron.DICTIONARIES), str(stand_ins))
    (editions,) = await ok(systems, "dictionaries", "load", str(EDITIONS_OF_2026), "--json")
    assert (editions["version"], editions["outcome"], editions["warnings"]) == ("12.85", "loaded", [])
    loaded = await ok(systems, "dictionaries", "list", "--json")
    assert {entry["oid"] for entry in loaded if entry["version"] and not entry["sample"]} == official


async def check_connection(systems, folder):
    """Follow step 2. A requirement that was not tested is never reported as met."""
    await ok(systems, "check")
    await ok(systems, "accept", "--report", str(folder))
    cases = ElementTree.parse(folder / "junit.xml").getroot()  # noqa: S314  # medmost has just written it
    tested = [case.get("name").split()[0] for case in cases if case.find("skipped") is None]
    assert (tested, cases.get("skipped"), cases.get("failures")) == (["1.1"], "32", "0")
    page = (folder / "protocol.en.html").read_text()
    assert (page.count(">met<"), page.count(">not applicable<")) == (1, 32)


async def import_consent(systems, citizen, file):
    """Follow step 3."""
    file.write_text(
        f"oid,policy_number,consent\n{citizen['oid']},{citizen['policy_number']},согласие на бумаге\n"
    )
    await ok(systems, "sync", "--kind", "policy")
    await ok(systems, "link", "import", str(file))


async def book(systems, portal):
    """Book a slot on the portal, which calls medmost as the hub does. Return the new visit in EMIAS."""
    before = await visits(systems)
    page = await portal.open("/cabinet/booking")
    for _step in ("clinic", "doctor"):
        choices = [link for link in page.links if link.startswith(f"{page.path}/")]
        assert choices, page.text
        page = await portal.open(choices[0])
    *_, slot = re.findall(r'name="starts" value="([^"]+)"', page.html)
    page = await portal.send(page, page.path, starts=slot)
    assert "Вы записаны" in page.text
    (booked,) = [visit for ref, visit in (await visits(systems)).items() if ref not in before]
    return booked


async def read_blood_count(systems, portal, citizen, clinic):
    """Enter a blood count in EMIAS, and read its signed document on the portal."""
    names = ("code", "name", "value", "unit", "low", "high")
    result = analysis(citizen["policy_number"], clinic, "Общий (клинический) анализ крови") | {
        "serviceCode": "B03.016.002",
        "doctor": {"snils": "08765430300", "lastName": "Зверев", "firstName": "Артём", "post": "35"},
        "specimen": "Кровь венозная",
        "conclusion": "Анемия лёгкой степени",
        "observations": [dict(zip(names, row, strict=True)) for row in BLOOD_COUNT],
    }
    await systems.as_user("emias", "POST", "results", result)

    async def document():
        page = await portal.open("/cabinet/health")
        articles = re.findall(r"(?s)<article data-document.*?</article>", page.html)
        return next((html.unescape(text) for text in articles if result["conclusion"] in text), None)

    text = await until(document, "the blood count on the portal")
    assert "Зверев Артём" in text
    for _, name, value, unit, *_ in BLOOD_COUNT:
        number = str(value).replace(".", "[.,]")
        assert re.search(rf"{name}\W+{number}\W+{re.escape(unit)}", text), (name, text)
