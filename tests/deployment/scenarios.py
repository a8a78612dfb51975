"""The life of an installation under systemd and under Compose. A scenario yields each finished step."""

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from deployment.images import CURRENT, PREVIOUS
from deployment.machine import Machine, StepFailed, wait_until
from deployment.portal import Portal
from support.documented_commands import shell_blocks
from support.e2e.guides import read_guide

PASSWORD = "correct horse battery staple\n"
SITE_PACKAGES = "/usr/local/lib/python3.14/site-packages"
FREEZE_ON_SIGNAL = "import signal, time; signal.signal(signal.SIGUSR1, lambda *_, t=time: t.sleep(3600))"
"""A signal handler runs on the event loop's thread, so this line blocks the loop like a bug would."""


def block(page: str, heading: str, containing: str) -> str:
    """Return the only command block under a heading of the English manual that contains a text."""
    section = read_guide(page).partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    blocks = [code for code in shell_blocks(section) if containing in code]
    if len(blocks) != 1:
        raise StepFailed(f"{page}.md, {heading}: {len(blocks)} blocks contain {containing!r}")
    return blocks[0]


def without_access(commands: str, replacement: str) -> str:
    """Replace the registration, which is interactive and needs the real systems' operators."""
    return re.sub(r"(?m)^.*medmost access.*$", replacement, commands)


@contextmanager
def simulator(machine: Machine, sources: Path) -> Iterator[Portal]:
    """Run the simulator of `sources` in the private network. It writes a configuration to /srv/simulator."""
    program = Path(sys.executable).with_name("medmost-stand")
    options = ["--people", "12", "--write-config", machine.root / "srv/simulator"]
    environ = os.environ | {"PYTHONPATH": str(sources / "src")}
    process = subprocess.Popen(
        [*machine.in_network, program, *options], stdout=subprocess.DEVNULL, env=environ
    )
    try:
        yield Portal(machine)
    finally:
        process.kill()
        process.wait()


def under_systemd(machine: Machine, portal: Portal, current: str, previous: str) -> Iterator[str]:
    def service(commands: str) -> str:
        return machine.shell(f"cd /etc/medmost\n{commands}", user="medmost")

    def is_restarted(restarts: int) -> bool:
        state = machine.shell("systemctl show medmost -p NRestarts -p ActiveState").split()
        return {f"NRestarts={restarts}", "ActiveState=active"} == set(state)

    def stop() -> None:
        service(block("backup", "Restore", "systemctl stop"))

    def restore(*texts: str) -> None:
        for text in ("medmost restore", *texts):
            service(block("backup", "Restore", text))

    def back_up() -> None:
        service(block("backup", "Back up", "tar ") + block("backup", "Back up", "medmost backup"))

    def done(step: str) -> str:
        portal.expect_new_result()
        return step

    machine.shell(f"git -C /opt/medmost checkout {previous}")
    copy_configuration = "cp -r /srv/simulator/. /etc/medmost && chown -R medmost: /etc/medmost"
    # Of these steps, only `make production` uses the network. systemd starts the service in the private one.
    installation = "\n".join(
        [
            block("installation", "1. Install the program", "make production"),
            block("installation", "3. Create the configuration", "useradd"),
            "medmost init /etc/medmost",  # the previous release may not have the guide's options
            copy_configuration,  # replaces steps 4 to 6, which need the real systems' operators
            block("installation", "7. Add users", "--role admin"),
            block("installation", "8. Start the service", "systemctl"),
        ]
    )
    machine.shell(installation, online=True, input=PASSWORD)
    machine.shell("install -d -o medmost -m 700 /srv/backup /srv/keys")
    machine.shell("echo 'medmost ALL=NOPASSWD: /usr/bin/systemctl' > /etc/sudoers.d/medmost")
    wait_until((machine.root / "etc/medmost/medmost.sock").exists, "control socket")
    machine.shell("cat > /srv/consents.csv", input=portal.consents)
    service("medmost link import /srv/consents.csv")
    yield done(f"install and start {previous}")

    back_up()
    service("cp /srv/backup/state.db /srv/backup/previous.db")
    upgrade = block("backup", "Upgrade", "make production")
    machine.shell(f"umask 027\nRELEASE={current}\n{upgrade}", online=True)
    service(block("backup", "Upgrade", "medmost mapping check"))
    machine.shell(block("backup", "Upgrade", "systemctl restart"))
    service(block("backup", "Upgrade", "medmost check"))
    yield done("back up, and upgrade under umask 027")

    machine.shell("systemctl kill --kill-whom=main --signal=KILL medmost")
    wait_until(partial(is_restarted, 1), "restart")
    yield done("kill -9")

    machine.shell("systemctl kill --kill-whom=main --signal=STOP medmost")
    wait_until(partial(is_restarted, 2), "restart by the watchdog")
    yield done("freeze")

    service("""
        medmost audit --report /tmp/audit.html && test -s /tmp/audit.html
        medmost migrate --dry-run --report /srv/backup/plan.html && test -s /srv/backup/plan.html
    """)
    back_up()
    yield done("write reports, and back up")

    stop()
    restore("medmost sync", "medmost audit")
    yield done("restore")

    unit = "deploy/systemd/medmost.service"
    for release, step in ((previous, "run under the previous unit"), (current, "return to the new unit")):
        machine.shell(f"git -C /opt/medmost show {release}:{unit} > /etc/systemd/system/medmost.service")
        machine.shell("systemctl daemon-reload && systemctl restart medmost")
        yield done(step)

    stop()
    machine.shell(f"RELEASE={previous}\n{block('backup', 'Rollback', '--rollback')}")
    service("cp /srv/backup/previous.db /srv/backup/state.db")
    restore()
    service(block("backup", "Rollback", "medmost sync") + block("backup", "Rollback", "systemctl start"))
    yield done("roll back")
    machine.shell("systemctl disable --now medmost")


class Compose:
    """The Compose project in the machine's checkout."""

    def __init__(self, machine: Machine) -> None:
        self._machine = machine
        self._prefix = "cd /opt/medmost/deploy\n"
        self.select_image("")

    def __call__(self, commands: str, **options) -> str:
        commands = re.sub(r"(?m)user add.*$", rf"\g<0> <<< '{PASSWORD.strip()}'", commands)
        return self._machine.shell(self._prefix + commands, **options)

    def select_image(self, image: str) -> None:
        directory = self._machine.root / "opt/medmost/deploy"
        example = (directory / "example.env").read_text()
        settings = example.replace("POSTGRES_PASSWORD=", "POSTGRES_PASSWORD='a $ecret'")
        (directory / ".env").write_text(f"{settings}MEDMOST_IMAGE={image}\n")

    def rehearse(self) -> Portal:
        """Start the rehearsal and link a citizen. Later commands apply to the rehearsal too."""
        commands = block("installation", "Docker Compose", "COMPOSE_FILE")
        self(commands)
        self._prefix += commands.splitlines()[0] + "\n"
        portal = Portal(self._machine)
        self("docker compose exec -T medmost sh -c 'cat > consents.csv'", input=portal.consents)
        self("docker compose exec medmost medmost link import consents.csv")
        return portal

    def inspect(self, field: str) -> str:
        return self(f"docker inspect --format '{{{{.{field}}}}}' $(docker compose ps -aq medmost)")

    def expect_image(self, image: str) -> None:
        if (running := self.inspect("Config.Image")) != image:
            raise StepFailed(f"the container runs {running} instead of {image}")

    def expect_restart(self, signal: str) -> None:
        """Send a signal to the console's process, and wait until Docker has restarted its container."""
        restarts = self.inspect("RestartCount")
        self(f"kill -{signal} $(pgrep --parent {self.inspect('State.Pid')})")
        wait_until(lambda: self.inspect("RestartCount") != restarts, "restart of the container")
        wait_until(lambda: self.inspect("State.Health.Status") == "healthy", "healthy container")


def under_compose(machine: Machine, current: str) -> Iterator[str]:
    def done(step: str) -> str:
        portal.expect_new_result()
        return step

    machine.shell(f"git -C /opt/medmost checkout {current} && rm -rf /etc/medmost && mkdir -p /srv/backup")
    compose = Compose(machine)
    back_up = block("backup", "With Compose", "pg_dump")
    restore = block("backup", "With Compose", "pg_restore")

    # The unchanged file cannot reach a simulator, so this step checks only the containers and the database.
    copy_configuration = "cp -r /srv/simulator/. /etc/medmost && chown -R 10001 /etc/medmost"
    compose(without_access(block("installation", "Docker Compose", "init"), copy_configuration))
    compose("docker compose exec medmost medmost user list | grep anna && docker compose down --volumes")
    yield "install and start"

    portal = compose.rehearse()
    compose(back_up)
    yield done("rehearse, and back up")

    hook = f"docker compose exec -T -u root medmost sh -c 'cat > {SITE_PACKAGES}/freeze.pth'"
    compose(hook, input=FREEZE_ON_SIGNAL)
    compose.expect_restart("KILL")
    yield done("kill -9")

    compose.expect_restart("USR1")
    compose("docker compose logs medmost | grep 'Timeout (0:01:00)'")
    yield done("freeze")

    compose(restore)
    for text in ("exec medmost medmost sync", "exec medmost medmost audit"):
        compose(block("backup", "With Compose", text))
    yield done("restore")

    compose("docker compose down --volumes")
    compose.select_image(PREVIOUS)
    write_settings = "--entrypoint sh simulator -c 'cat > medmost.toml' < /srv/simulator/medmost.toml"
    compose(f"docker compose run --rm -T {write_settings}")  # the previous release rejects newer settings
    portal = compose.rehearse()
    compose.expect_image(PREVIOUS)
    yield done("start the previous release")

    compose(back_up)
    compose.select_image("")
    compose(block("backup", "With Compose", "mapping check").replace("docker compose build medmost", ""))
    compose("docker compose stop medmost deliver")
    compose("docker compose up -d --wait && docker compose exec medmost medmost check")
    compose.expect_image(CURRENT)
    yield done("upgrade")

    compose.select_image(PREVIOUS)
    compose(restore)
    compose(block("backup", "With Compose", "run --rm medmost sync"))
    compose.expect_image(PREVIOUS)
    yield done("roll back")
