"""Installation of the other programs, each in its own directory, with the standard package managers."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path

PYTHON = {
    "dlt": ("dlt==1.31.0", "requests"),
    "singer": ("singer-sdk==0.54.9", "requests"),
    "vdirsyncer": ("vdirsyncer==0.21.0",),
}
NODE = {
    "openfn": ("@openfn/runtime@1.9.5", "@openfn/language-http@7.2.10"),
    "node-red": ("node-red@4",),  # the latest version that supports Node.js 20
}
NEEDED = {
    "dlt": ("dlt",),
    "Singer SDK": ("singer",),
    "OpenFn": ("openfn",),
    "Node-RED": ("node-red",),
    "unchanged": ("vdirsyncer", "rclone"),
}
"""The installations that each comparison needs, by its name in `--only`."""
NO_TELEMETRY = {
    "RUNTIME__DLTHUB_TELEMETRY": "false",
    "DO_NOT_TRACK": "1",
    "npm_config_update_notifier": "false",
}
"""Disables telemetry and update checks."""


class Peers:
    """The programs installed in `folder`. Later runs reuse existing installations."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.environ = {**os.environ, **NO_TELEMETRY}
        self.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # users have cached bytecode after the first run

    def install(self, comparisons: Iterable[str]) -> None:
        """Install the programs that these comparisons need."""
        for name in (name for comparison in comparisons for name in NEEDED.get(comparison, ())):
            path = self.folder / name
            if name == "rclone":
                self._install_rclone(path)
            elif not (path / "ready").exists():
                shutil.rmtree(path, ignore_errors=True)
                (self._install_python if name in PYTHON else self._install_node)(path)
                (path / "ready").touch()

    def _install_python(self, path: Path) -> None:
        self.run([sys.executable, "-m", "venv", str(path)])
        self.run([str(path / "bin/pip"), "install", "--quiet", *PYTHON[path.name]])

    def _install_node(self, path: Path) -> None:
        path.mkdir(parents=True)
        (path / "package.json").write_text('{"private": true}')
        self.run(
            ["npm", "install", "--no-audit", "--no-fund", "--loglevel=error", *NODE[path.name]], cwd=path
        )

    def _install_rclone(self, path: Path) -> None:
        """Extract the Debian package, so that rclone need not be installed system-wide."""
        if not (path / "usr/bin/rclone").exists():
            path.mkdir(parents=True, exist_ok=True)
            self.run(["apt-get", "download", "rclone"], cwd=path)
            (package,) = path.glob("rclone_*.deb")
            self.run(["dpkg-deb", "--extract", str(package), str(path)])

    def python(self, name: str, script: Path, *arguments: str) -> list[str]:
        """Return the command that runs a script in the virtual environment of the program `name`."""
        return [str(self.folder / name / "bin/python"), str(script), *arguments]

    def program(self, path: str, *arguments: str) -> list[str]:
        """Return the command for an executable. `path` is relative to the installation directory."""
        return [str(self.folder / path), *arguments]

    def run(self, command: list[str], cwd: Path | None = None, timeout_seconds: float = 600.0) -> str:
        """Run a command and return its output. On failure, raise `RuntimeError` with the end of it."""
        result = subprocess.run(
            command,
            cwd=cwd,
            env=self.environ,
            capture_output=True,
            text=True,
            check=False,
            timeout=timeout_seconds,
        )
        if result.returncode:
            output = (result.stdout + result.stderr)[-2000:]
            raise RuntimeError(f"{' '.join(command[:3])}: exit {result.returncode}\n{output}")
        return result.stdout + result.stderr
