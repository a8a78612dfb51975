"""The simulator with `--route federal`: no exchange API, a sign-in gateway, and the files of a rehearsal."""

import csv
import re
import time
import tomllib
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from yarl import URL

from medmost.auth.openid_client import OpenIdClient
from medmost.config.settings import CitizenOpenIdSettings
from medmost.domain.errors import Refused, Transient
from medmost.features.citizens.citizen.gateway_claims import parse_account
from medmost_stand.main import settings_of
from medmost_stand.rehearsal import prepare_rehearsal
from stand.harness import RunningSimulator, running_simulator
from stand.http_browser import Visitor, new_session

CONSOLE = "http://127.0.0.1:9911"
RETURN = f"{CONSOLE}/link/esia"
SECRETS = {"nonce": "n", "verifier": "v" * 43}


@pytest.fixture
async def stand(tmp_path: Path) -> AsyncIterator[RunningSimulator]:
    options = {"people": 12, "rehearsal": tmp_path, "console_url": CONSOLE}
    async with running_simulator(None, "gosuslugi", **options) as running:
        printed = prepare_rehearsal(tmp_path, running.simulator, CONSOLE)
        assert (tmp_path / "answers.toml").read_text("utf-8") in printed
        yield running


def read(folder: Path, name: str) -> dict[str, Any]:
    return tomllib.loads((folder / f"{name}.toml").read_text("utf-8"))


def gateway_client(folder: Path, **changes: str) -> OpenIdClient:
    values = read(folder, "answers")["citizen_openid"] | {"esia_only": True} | changes
    return OpenIdClient(CitizenOpenIdSettings(**values), time.time, "citizen_openid")


async def authorization_code(visitor: Visitor, client: OpenIdClient) -> str | None:
    """Follow the gateway's redirects, and return the code if they lead back to medmost."""
    url = URL(await client.authorization_url(RETURN, state="s", extra={}, **SECRETS))
    while url.path.startswith("/gateway/"):
        async with visitor.session.get(url, allow_redirects=False) as response:
            if response.status != 303:
                return None
            url = url.join(URL(response.headers["Location"]))
    return url.query["code"] if str(url).startswith(RETURN) and url.query["state"] == "s" else None


async def test_exchange_api_is_absent_and_the_account_starts_empty(stand: RunningSimulator) -> None:
    portal = stand["gosuslugi"]
    for collection in ("policies", "results", "requests", "subscriptions"):
        assert (await portal.list(collection)).status == 404
    for collection in ("visits", "results", "vaccinations"):
        assert (await portal.call("GET", f"/stand/export/{collection}")).lines == []
    assert (await portal.call("POST", "/stand/fer/bookings", {})).status == 400


async def test_gateway_signs_in_the_printed_citizen(stand: RunningSimulator, tmp_path: Path) -> None:
    citizen, client = read(tmp_path, "citizen"), gateway_client(tmp_path)
    async with new_session() as session:
        visitor = Visitor(stand["gosuslugi"].address, session)
        assert await authorization_code(visitor, client) is None
        await visitor.enter(citizen["login"])
        assert await authorization_code(visitor, gateway_client(tmp_path, client_id="other")) is None
        code = await authorization_code(visitor, client)
        with pytest.raises(Transient, match="client"):
            await gateway_client(tmp_path, client_secret="wrong").exchange_code(RETURN, code, **SECRETS)
        claims = await client.user_info(await client.exchange_code(RETURN, code, **SECRETS))
        with pytest.raises(Refused):
            await client.exchange_code(RETURN, code, **SECRETS)
        await visitor.open(URL(await client.logout_url()).path_qs)
        assert await authorization_code(visitor, client) is None

    account = parse_account(claims, CitizenOpenIdSettings().claims)
    (consent,) = csv.DictReader((tmp_path / "consents.csv").read_text("utf-8").splitlines())
    assert (account.oid, account.trusted) == (consent["oid"], True)
    assert account.holders[0].snils == citizen["snils"]
    assert [paper["number"] for paper in claims["info"]["documents"]] == [consent["policy_number"]]
    assert "emias" not in read(tmp_path, "answers")
    assert (tmp_path / "dictionaries/1.2.643.5.1.13.13.11.1520.json").is_file()


def test_route_excludes_a_ready_configuration() -> None:
    assert settings_of(["--route", "federal"]).rehearsal == Path("stand")
    assert settings_of([]).rehearsal is None
    with pytest.raises(SystemExit):
        settings_of(["--route", "federal", "--write-config", "ready"])


@pytest.mark.parametrize(
    "arguments",
    [["--help"], ["--people", "x"], ["--people", "1"], ["--empty", "--write-config", "ready"]],
    ids=["help", "not-a-number", "out-of-range", "incompatible"],
)
def test_command_line_responds_in_the_selected_language(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], arguments: list[str]
) -> None:
    texts = {}
    for lang in ("en", "ru"):
        monkeypatch.setenv("MEDMOST_LANG", lang)
        with pytest.raises(SystemExit):
            settings_of(arguments)
        texts[lang] = "".join(capsys.readouterr())
    assert not re.search("[а-я]", texts["en"])
    assert re.search("[а-я]", texts["ru"])
    assert not re.search("usage|options|show", texts["ru"])
