"""A disposable Debian host with real systemd and a private network, booted from a cached tree."""

import os
import shutil
import ssl
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

HERE = Path(__file__).parent
CA_BUNDLE = "/etc/ssl/host-ca.crt"
PATH = "/opt/medmost/.venv/bin:/usr/local/bin:/usr/sbin:/usr/bin"
BOOT = """
echo $$ > "$0/cgroup.procs"
exec unshare --mount sh -ec '
  mount -t tmpfs run /run
  mount -t cgroup2 none /sys/fs/cgroup
  exec systemd-nspawn --directory="$0" --boot --private-network --register=no --keep-unit --link-journal=no \
    --resolv-conf=off --console=pipe --system-call-filter="add_key keyctl bpf" --bind="$1:/root/.cache"' "$@"
"""


class StepFailed(Exception):
    """A step failed, or this machine does not allow it. The message gives the reason."""


def run(*command: str | Path, **options) -> str:
    """Run a command and return its output. Raise `StepFailed` with the end of that output if it fails."""
    if not options.keys() & {"input", "stdin"}:
        options["stdin"] = subprocess.DEVNULL
    result = subprocess.run(command, capture_output=True, text=True, check=False, timeout=3600, **options)
    if result.returncode:
        output = "\n".join((result.stdout + result.stderr).splitlines()[-30:])
        raise StepFailed(f"{' '.join(map(str, command))}\nexited with {result.returncode}:\n{output}")
    return result.stdout.strip()


def wait_until(condition: Callable[[], object], description: str, seconds: float = 180.0) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise StepFailed(f"no {description} within {seconds:g} s")
        time.sleep(1)


def remove(directory: Path) -> None:
    run("rm", "-rf", "--one-file-system", directory)


def build_trees(cache: Path) -> None:
    """Build the trees, and let them reach the package indexes in the same way as this host."""
    private = ("unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc")
    run(*private, HERE / "trees.sh", cache, sys.base_prefix)
    pip_settings = f"[global]\ncert = {CA_BUNDLE}\n"
    if index_url := os.environ.get("PIP_INDEX_URL"):
        pip_settings += f"index-url = {index_url}\n"
    bundle = ssl.get_default_verify_paths().cafile or "/etc/ssl/certs/ca-certificates.crt"
    for tree in (cache / "base", cache / "server"):
        shutil.copyfile(bundle, tree / CA_BUNDLE[1:])
        (tree / "etc/pip.conf").write_text(pip_settings)
        for name in ("etc/resolv.conf", "etc/hosts"):
            shutil.copyfile(Path("/", name), tree / name)


class Machine:
    """A booted tree. `root` is its root directory as the host sees it."""

    def __init__(self, root: Path, init_pid: str) -> None:
        self.root = root
        self.in_network = ("nsenter", "--target", init_pid, "--net")
        self._in_files = ("nsenter", "--target", init_pid, "--mount", "--pid", "--uts", "--ipc")

    def shell(self, script: str, *, user: str = "root", online: bool = False, **options) -> str:
        """Run a script until its first failure. Only an `online` script can reach the package indexes."""
        environ = [
            f"PATH={PATH}",
            "HOME=/root",
            "LANG=C.UTF-8",
            "MEDMOST_LANG=en",
            f"SSL_CERT_FILE={CA_BUNDLE}",
        ]
        enter = [*self._in_files, *([] if online else ["--net"])]
        become = ["setpriv", f"--reuid={user}", f"--regid={user}", "--init-groups"]
        # `set -e` ignores a failure in the middle of an `&&` list, so check the status after each line.
        lines = filter(None, map(str.strip, script.replace("\\\n", " ").splitlines()))
        checked = "".join(f"{line}\n[ $? = 0 ] || exit 1\n" for line in lines)
        return run(*enter, *become, "env", "-i", *environ, "bash", "-ex", "-c", checked, **options)


@contextmanager
def booted(cache: Path, work: Path) -> Iterator[Machine]:
    """Boot a copy of the server tree in a cgroup of its own, and end all its processes afterward."""
    root = work / "server"
    run("cp", "-a", "--reflink=auto", cache / "server", root)
    (cache / "packages").mkdir(exist_ok=True)
    hybrid = Path("/sys/fs/cgroup/unified")
    cgroup = (hybrid if hybrid.is_dir() else hybrid.parent) / f"medmost-test-{os.getpid()}"
    init = cgroup / "payload/init.scope/cgroup.procs"
    log = work / "boot.log"
    cgroup.mkdir()
    try:
        with log.open("w") as output:
            command = ["sh", "-ec", BOOT, cgroup, root, cache / "packages"]
            nspawn = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)

        def is_up() -> bool:
            if nspawn.poll() is not None:
                raise StepFailed(f"systemd-nspawn exited:\n{log.read_text()[-2000:]}")
            return init.exists() and bool(init.read_text())

        try:
            wait_until(is_up, "boot")
            machine = Machine(root, init.read_text().split()[0])
            wait_until(
                lambda: machine.shell("systemctl is-active multi-user.target || true") == "active", "boot"
            )
            yield machine
        finally:
            (cgroup / "cgroup.kill").write_text("1")
            nspawn.wait()
            wait_until(lambda: "populated 0" in (cgroup / "cgroup.events").read_text(), "shutdown")
    finally:
        for directory, __, __ in os.walk(cgroup, topdown=False):
            with suppress(FileNotFoundError):
                Path(directory).rmdir()
