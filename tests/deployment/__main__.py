"""Entry point of `make test-deploy`, which follows the manual with real systemd and Docker.

It tests the last commit, and needs root, namespaces, cgroup v2, overlayfs, `docker-compose` and the Debian
packages debootstrap, systemd-container and buildah. Trees and image layers are cached in `build/deploy`.
Everything else is deleted at the end. If the machine refuses a step, the run stops with the reason.
"""

import argparse
import fcntl
import os
import shutil
import signal
import sys
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

from deployment import images, scenarios
from deployment.machine import StepFailed, booted, build_trees, remove, run
from support.paths import ROOT

CACHE = ROOT / "build/deploy"
SCENARIOS = ("systemd", "compose")
PROGRAMS = ("debootstrap", "systemd-nspawn", "buildah", "nsenter", "unshare", "curl", "git")
LOGS = """
journalctl --no-pager --lines=20 --unit=medmost
! systemctl --quiet is-active docker || docker ps --all --quiet | xargs -rn1 docker logs --tail=8 2>&1
"""


def export(commit: str, directory: Path) -> Path:
    directory.mkdir()
    run("bash", "-o", "pipefail", "-c", 'git archive "$0" | tar -x -C "$1"', commit, directory, cwd=ROOT)
    return directory


def steps(work: Path, selected: list[str], previous: str) -> Iterator[str]:
    current = run("git", "rev-parse", "--short", "HEAD", cwd=ROOT)
    build_trees(CACHE)
    yield "build the trees"
    previous_sources = export(previous, work / "previous")
    if "compose" in selected:
        images.compose_plugin()
        archives = images.build_images(CACHE, work, export(current, work / "current"), previous_sources)
        yield "build the images"
    with booted(CACHE, work) as machine:
        run("git", "clone", "--quiet", "--no-hardlinks", ROOT, machine.root / "opt/medmost")
        yield "boot"
        try:
            # The simulator's configuration replaces `medmost access`, and both releases must accept it.
            with scenarios.simulator(machine, previous_sources) as portal:
                if "systemd" in selected:
                    for step in scenarios.under_systemd(machine, portal, current, previous):
                        yield f"systemd: {step}"
            if "compose" in selected:
                images.start_docker(machine, archives)
                for step in scenarios.under_compose(machine, current):
                    yield f"compose: {step}"
        except StepFailed as error:
            raise StepFailed(f"{error}\n{machine.shell(LOGS)}") from error


def main() -> int:
    parser = argparse.ArgumentParser(prog="make test-deploy", description=__doc__)
    parser.add_argument("scenario", nargs="?", choices=SCENARIOS, help="default: both")
    parser.add_argument("--previous", required=True, help="the commit of the release to upgrade from")
    args = parser.parse_args()
    if os.geteuid() != 0:
        sys.exit("test-deploy: run this as root, because it boots a container")
    if missing := [program for program in PROGRAMS if shutil.which(program) is None]:
        sys.exit(f"test-deploy: not installed: {', '.join(missing)}")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # clean up in both cases
    os.umask(0o022)
    CACHE.mkdir(mode=0o700, parents=True, exist_ok=True)
    work = CACHE / "work"
    started = time.monotonic()
    with (CACHE / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        remove(work)
        work.mkdir()
        try:
            with closing(
                steps(work, [args.scenario] if args.scenario else list(SCENARIOS), args.previous)
            ) as all_steps:
                for step in all_steps:
                    sys.stderr.write(f"{time.monotonic() - started:5.0f} s  {step}\n")
        except (StepFailed, OSError) as error:
            sys.stderr.write(f"test-deploy stopped: {error}\n")
            return 1
        finally:
            remove(work)
    return 0


if __name__ == "__main__":
    sys.exit(main())
