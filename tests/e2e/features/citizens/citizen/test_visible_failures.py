"""Staff learn of failures that do not stop synchronization, and of the cause of a failed startup."""

from pathlib import Path

import pytest
from tools.ports import free_port
from yarl import URL

from support.e2e.citizen_page import browser
from support.e2e.processes import Systems, command, medmost, simulator_process, until
from support.e2e.smtp_server import MailHandler, mail_server, mailbox

pytestmark = pytest.mark.slow


async def warnings(systems: Systems, code: str, **environ: str) -> str:
    result = await command(systems, "check", "--json", **environ)
    assert result.code == 0, str(result)
    findings = result.json()["findings"]
    return " ".join(item["en"] for item in findings if (item["code"], item["severity"]) == (code, "warning"))


async def test_only_failures_of_the_installation_notify_staff(tmp_path: Path) -> None:
    inbox = MailHandler()

    async def notifications() -> list:
        return [message for message in inbox.messages if "cannot sign in" in message["Subject"]]

    with mail_server(inbox) as port:
        async with simulator_process(tmp_path, people=10, kinds=["policy"]) as systems:
            with (systems.folder / "medmost.toml").open("a") as file:
                file.write(
                    f'\n[[contacts.people]]\nname = "duty"\nevents = ["token"]\nurls = ["{mailbox(port)}"]\n'
                )
            citizen = next(
                person for person in await systems.citizens() if person["trusted"] and person["age"] > 18
            )
            async with medmost(systems, MEDMOST_NOTICES__LANG="en") as service, browser(systems) as client:
                for description in ("ESIA-007004", "ESIA-007055", "") * 3:
                    client.session.cookie_jar.clear(lambda cookie: cookie.key == "medmost_link_used")
                    async with client.session.get(
                        f"{service.url}/link/login", allow_redirects=False
                    ) as start:
                        state = URL(start.headers["Location"]).query["state"]
                    await client.get(
                        "/link/esia", state=state, error="access_denied", error_description=description
                    )
                    await client.get("/link/esia", state=state, error_description="ESIA-007053")  # expired
                assert await warnings(systems, "MM-CHECK-SIGN-IN") == ""
                await systems.call(
                    "gosuslugi", "PUT", "/stand/esia", {"trouble": "ESIA-007053", "trouble_count": 4}
                )
                for _ in range(4):
                    client.session.cookie_jar.clear()  # another citizen's browser
                    assert (await client.get("/link/login")).status == 403
                await until(notifications, "the notification")
                assert "ESIA-007053" in await warnings(systems, "MM-CHECK-SIGN-IN")
                assert service.logged().count("did not confirm the login (ESIA-007053)") == 4
                assert (await client.sign_in(citizen)).status == 200
                assert await warnings(systems, "MM-CHECK-SIGN-IN") == ""
    (message,) = await notifications()
    assert "ESIA-007053" in message.get_body().get_content()


async def test_wrong_settings_are_reported(tmp_path: Path) -> None:
    unused = f"127.0.0.1:{free_port()}"
    async with simulator_process(tmp_path, people=10) as systems:
        assert "RabbitMQ" in await warnings(
            systems, "MM-CHECK-BROKER", MEDMOST_QUEUE__URL=f"amqp://medmost@{unused}/"
        )
        assert "cannot be reached" in await warnings(
            systems, "MM-CHECK-SIGN-IN", MEDMOST_SYSTEMS__GOSUSLUGI__ESIA_URL=f"http://{unused}"
        )
        signer = {
            "MEDMOST_SYSTEMS__GOSUSLUGI__SIGNER": "command",
            "MEDMOST_SYSTEMS__GOSUSLUGI__COMMAND": "cat",
        }
        assert "raw_command is not set" in (await command(systems, "check", "--json", **signer)).out
        (systems.folder / "systems").mkdir(exist_ok=True)
        (systems.folder / "systems" / "emias.yaml").write_text("extends: emias\nlogn: {}\n")
        started = await command(systems, "run")
        assert (started.code, "MM-SYSTEM-WORD" in started.err) == (2, True)
        for arguments in (["check"], ["system", "check", str(systems.folder / "systems" / "emias.yaml")]):
            assert (await command(systems, *arguments)).code == 1
