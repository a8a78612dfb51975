"""Checks of the files in `deploy/`. `tests/e2e/production` runs nginx and PostgreSQL with them."""

import re
import shutil
import subprocess
import tomllib
from pathlib import Path

import pytest
import yaml
from tools import install

from medmost.metrics import Metrics
from support.e2e.production import missing
from support.paths import ROOT

pytestmark = pytest.mark.slow

DEPLOY = ROOT / "deploy"
SERVICES = yaml.safe_load((DEPLOY / "compose.yaml").read_text(encoding="utf-8"))["services"]
UNITS = sorted((DEPLOY / "systemd").iterdir())


def run(*command: str | Path) -> None:
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr


def test_alert_rules_pass_their_tests() -> None:
    if shutil.which("promtool") is None:
        missing("promtool is not installed: run `make system`")
    run("promtool", "check", "config", DEPLOY / "prometheus/prometheus.yml")
    run("promtool", "test", "rules", DEPLOY / "prometheus/alerts_test.yml")


def test_every_rule_is_tested_and_uses_existing_metrics() -> None:
    rules = yaml.safe_load((DEPLOY / "prometheus/alerts.yml").read_text(encoding="utf-8"))["groups"][0][
        "rules"
    ]
    tested = (DEPLOY / "prometheus/alerts_test.yml").read_text(encoding="utf-8")
    exported = {family.name for family in Metrics(()).registry.collect()}
    for rule in rules:
        assert f'alertname="{rule["alert"]}"' in tested
        assert set(re.findall(r"medmost_\w+", rule["expr"])) <= exported


def test_prometheus_sends_alerts_to_the_compose_alertmanager() -> None:
    config = yaml.safe_load((DEPLOY / "prometheus/prometheus.yml").read_text(encoding="utf-8"))
    (target,) = config["alerting"]["alertmanagers"][0]["static_configs"][0]["targets"]
    assert SERVICES[target.partition(":")[0]]["profiles"] == SERVICES["prometheus"]["profiles"]


@pytest.mark.parametrize(
    ("service", "variable"),
    [("rabbitmq", "RABBITMQ_DEFAULT_PASS"), ("grafana", "GF_SECURITY_ADMIN_PASSWORD")],
)
def test_container_rejects_an_empty_password(service: str, variable: str) -> None:
    assert variable in SERVICES[service]["environment"]
    guard = SERVICES[service]["entrypoint"][-1].replace("$$", "$").partition("; exec")[0]
    for password, accepted in (("", False), ("a $ecret", True)):
        result = subprocess.run(
            ["sh", "-c", guard], env={variable: password}, capture_output=True, check=False
        )
        assert (result.returncode == 0) == accepted


@pytest.mark.parametrize("unit", UNITS, ids=lambda path: path.name)
def test_unit_is_hardened(unit: Path) -> None:
    lines = unit.read_text(encoding="utf-8").splitlines()
    assert {"RestartPreventExitStatus=2", "ReadWritePaths=-/mnt/audit"} <= set(lines)
    assert {"Type=notify", "WatchdogSec=90", "WatchdogSignal=SIGKILL"} <= set(lines)
    if shutil.which("systemd-analyze") is None:
        pytest.skip("systemd is not installed")
    run("systemd-analyze", "security", "--offline=true", "--threshold=20", unit)


def test_compose_builds_one_image_with_the_version_of_the_release() -> None:
    version = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]["version"]
    built = [service["image"] for service in SERVICES.values() if "build" in service]
    assert built == [f"${{MEDMOST_IMAGE:-medmost:{version}}}"]


def test_failed_upgrade_changes_nothing_and_a_successful_one_can_be_rolled_back(tmp_path: Path) -> None:
    program = tmp_path / ".venv/program"
    program.parent.mkdir()
    program.write_text("old")

    def build(_root: Path, target: Path) -> None:
        target.mkdir(parents=True)
        (target / "program").write_text("new")

    def fail(root: Path, target: Path) -> None:
        build(root, target)
        raise ConnectionError

    with pytest.raises(ConnectionError):
        install.install(tmp_path, fail)
    assert (program.read_text(), list(tmp_path.glob(".releases/*"))) == ("old", [])
    for __ in range(install.RETAINED_BUILDS + 2):
        install.install(tmp_path, build)
        assert program.read_text() == "new"
        install.roll_back(tmp_path)
        assert program.read_text() == "old"


def test_rules_extra_is_installed_on_request_and_retained_by_later_builds(
    tmp_path: Path, monkeypatch
) -> None:
    commands = []
    monkeypatch.setattr(install.subprocess, "run", lambda command, **_: commands.append(command))
    (tmp_path / ".releases").mkdir()

    def installs_rules(**options) -> bool:
        commands.clear()
        install.build(tmp_path, tmp_path / ".releases/new", **options)
        return any("requirements/rules.txt" in command for command in commands)

    assert (installs_rules(), installs_rules(with_rules=True)) == (False, True)
    (tmp_path / ".releases/old/lib/python3.11/site-packages/saxonche-13.1.1.dist-info").mkdir(parents=True)
    (tmp_path / ".venv").symlink_to(".releases/old")
    assert installs_rules()


def test_build_made_under_a_strict_umask_is_accessible_to_all_users(tmp_path: Path) -> None:
    target = tmp_path / ".releases/build"
    run(
        "sh", "-c", 'umask 077; mkdir -p "$0"; touch "$0/module" "$0/program"; chmod u+x "$0/program"', target
    )
    install.make_accessible(target)
    paths = (target.parent, target, target / "program", target / "module")
    assert [path.stat().st_mode & 0o777 for path in paths] == [0o755, 0o755, 0o755, 0o644]


def test_other_targets_do_not_touch_the_live_build(tmp_path: Path) -> None:
    (tmp_path / ".releases/build").mkdir(parents=True)
    (tmp_path / ".venv").symlink_to(".releases/build")
    for name in ("Makefile", "requirements", "pyproject.toml"):
        (tmp_path / name).symlink_to(ROOT / name)
    make = ["make", "--dry-run", "demo", "setup-dev", "clean"]
    commands = subprocess.run(make, cwd=tmp_path, capture_output=True, text=True, check=True).stdout
    assert "build/venv/bin/python -m medmost_demo" in commands
    assert ".venv" not in commands


def test_containers_have_an_init_process() -> None:
    assert SERVICES["medmost"]["init"] is SERVICES["deliver"]["init"] is True
