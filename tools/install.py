"""Install the production build beside the current one, and then switch to it (`make production`).

Each build is a virtual environment in `.releases/`, and `.venv` is a symbolic link to the current one. A
running process continues to use the build that it was started from. This script needs only the standard
library.
"""

import argparse
import fcntl
import os
import pwd
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
RETAINED_BUILDS = 3
SERVICE_USER = "medmost"


def has_rules(environment: Path) -> bool:
    """Return whether a virtual environment has the `rules` extra."""
    return any(environment.glob("lib/python*/site-packages/saxonche-*.dist-info"))


def build(root: Path, target: Path, *, with_rules: bool = False) -> None:
    """Create a complete installation in `target`, and check that it starts.

    It gets the `rules` extra on request, or if the current production build has it.
    """
    current = root / ".venv"
    with_rules = with_rules or (current.is_symlink() and has_rules(current))

    def run(*command: str | Path) -> None:
        subprocess.run(command, cwd=root, check=True)

    with tempfile.TemporaryDirectory(dir=target.parent) as name:
        tools = Path(name)
        pip = ("-m", "pip", "install", "--quiet", "--disable-pip-version-check")

        def add(environment: Path, *arguments: str | Path) -> None:
            python = environment / "bin/python"
            try:
                run(tools / "bin/uv", "pip", "install", "--quiet", "--python", python, *arguments)
            except subprocess.CalledProcessError:  # uv ignores the package index that pip is configured for
                run(python, *pip, *arguments)

        run(sys.executable, "-m", "venv", tools)
        run(tools / "bin/python", *pip, "--require-hashes", "-r", "requirements/installer.txt")
        add(tools, "--require-hashes", "-r", "requirements/base.txt")
        run(tools / "bin/python", "tools/production.py", tools / "wheel")
        run(sys.executable, "-m", "venv", target)
        add(target, "--require-hashes", "-r", "requirements/production.txt")
        if with_rules:
            add(target, "--require-hashes", "-r", "requirements/rules.txt")
        add(target, "--no-deps", *(tools / "wheel").glob("*.whl"))
    # The service user cannot write bytecode. A library may ship files for other Python versions, which fail.
    subprocess.run([target / "bin/python", "-m", "compileall", "-qq", target / "lib"], check=False)
    run(target / "bin/python", "-c", "import medmost.server.worker")
    run(target / "bin/medmost", "--version")
    make_accessible(target)
    _check_as_service_user(target)


def install(root: Path, build_into: Callable[[Path, Path], None] = build) -> None:
    target = _new_directory(root)
    try:
        build_into(root, target)
    except BaseException:
        shutil.rmtree(target, ignore_errors=True)
        raise
    _switch(root, target)
    in_use = (target, (target.parent / "previous").resolve())
    for old in sorted(target.parent.glob("build-*"))[:-RETAINED_BUILDS]:
        if old not in in_use:
            shutil.rmtree(old)


def make_accessible(target: Path) -> None:
    """Let all users run the build, whatever the umask was now or when uv cached the packages."""
    subprocess.run(["chmod", "a+rx", target.parent], check=True)
    subprocess.run(["chmod", "-R", "a+rX", target], check=True)


def _check_as_service_user(target: Path) -> None:
    """Exit if the service's user exists and cannot run the build."""
    try:
        user = pwd.getpwnam(SERVICE_USER)
    except KeyError:
        return
    if os.geteuid() != 0:
        return
    command = [target / "bin/medmost", "--version"]
    groups = os.getgrouplist(SERVICE_USER, user.pw_gid)
    try:
        subprocess.run(command, cwd="/", user=user.pw_uid, group=user.pw_gid, extra_groups=groups, check=True)
    except OSError, subprocess.CalledProcessError:
        sys.exit(
            f"The user {SERVICE_USER} cannot run {command[0]}. Give it access to the parent directories and "
            f"to {sys.executable}, which a strict umask may have denied. The installation is unchanged."
        )


def roll_back(root: Path) -> None:
    previous = root / ".releases/previous"
    if not previous.exists():
        sys.exit("There is no previous installation.")
    _switch(root, previous.resolve())


def _new_directory(root: Path) -> Path:
    return root / ".releases" / f"build-{datetime.now(UTC):%Y%m%d-%H%M%S-%f}"


def _switch(root: Path, target: Path) -> None:
    current = root / ".venv"
    previous = current.resolve() if current.exists() else None
    if previous is not None and not current.is_symlink():  # an earlier release was installed in place
        previous = current.rename(_new_directory(root))
    _link(current, target)
    if previous is not None:
        _link(root / ".releases/previous", previous)


def _link(link: Path, target: Path) -> None:
    """Create or replace a symbolic link atomically."""
    temporary = link.with_name(f"{link.name}.new")
    temporary.unlink(missing_ok=True)
    temporary.symlink_to(target)
    temporary.replace(link)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rollback", action="store_true", help="switch back to the previous build")
    parser.add_argument("--rules", action="store_true", help="add the rules extra, which later builds retain")
    args = parser.parse_args()
    (ROOT / ".releases").mkdir(exist_ok=True)
    with (ROOT / ".releases/lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        try:
            if args.rollback:
                roll_back(ROOT)
            else:
                install(ROOT, partial(build, with_rules=args.rules))
        except subprocess.CalledProcessError as error:
            sys.exit(f"The build failed with exit code {error.returncode}. The installation is unchanged.")
    sys.stdout.write(
        f".venv now points to {(ROOT / '.venv').resolve()}.\n"
        "Install the systemd unit of the same release, and restart the service.\n"
    )


if __name__ == "__main__":
    main()
