"""Build the images of `deploy/Dockerfile` with Buildah, on stand-in base images that need no registry."""

import os
import shutil
from pathlib import Path

from deployment.machine import HERE, Machine, StepFailed, run
from medmost import __version__

PYTHONS = ("3.11", "3.14")
"""The versions of the previous release's base image and of the current one's."""
CURRENT = f"medmost:{__version__}"
PREVIOUS = "medmost:previous"
PLUGIN_DIRECTORIES = "/usr/local/lib/docker/cli-plugins:/usr/libexec/docker/cli-plugins"


def compose_plugin() -> str:
    """Return the host's Compose executable, because Debian 12 has only the obsolete version 1."""
    path = shutil.which("docker-compose", path=f"{PLUGIN_DIRECTORIES}:{os.environ['PATH']}")
    if path is None or run(path, "version", "--short").startswith("1."):
        raise StepFailed("Compose 2.24 or newer is needed: put `docker-compose` on PATH")
    return path


def build_images(cache: Path, work: Path, current: Path, previous: Path) -> list[Path]:
    """Build the images from two source directories, and return their archives. Layers are cached."""

    def buildah(*arguments: str | Path) -> str:
        # Buildah also writes to /var/lib/containers, whatever its options are.
        private = ("unshare", "--mount", "sh", "-ec", 'mount -t tmpfs none /var/lib; exec "$@"', "-")
        storage = ("--root", cache / "store", "--runroot", cache / "run", "--storage-driver", "overlay")
        environ = os.environ | {"BUILDAH_ISOLATION": "chroot", "TMPDIR": str(work)}
        return run(*private, "buildah", *storage, *arguments, env=environ)

    def build(tag: str, context: Path, dockerfile: str, *options: str) -> Path:
        name = f"docker.io/library/{tag}"
        archive = work / f"{tag.replace(':', '-')}.tar"
        flags = ("--pull-never", "--layers", "--format=docker", "--tag", name, "--file", context / dockerfile)
        buildah("build", *flags, *options, context)
        buildah("push", "--disable-compression", name, f"docker-archive:{archive}:{name}")
        return archive

    for version in PYTHONS:
        base = f"docker.io/library/python:{version}-slim-bookworm"
        if base in buildah("images", "--format", "{{.Name}}:{{.Tag}}"):
            continue
        container = buildah("from", "scratch")
        buildah("add", container, cache / "base", "/")
        buildah("config", "--env=PATH=/usr/local/bin:/usr/sbin:/usr/bin", "--env=LANG=C.UTF-8", container)
        buildah("run", container, f"python{version}", "-m", "venv", "/usr/local")
        buildah("commit", "--rm", "--format=docker", container, base)
    return [
        build("postgres:15", HERE, "postgres.Dockerfile"),
        build(PREVIOUS, previous, "deploy/Dockerfile", "--target=production"),
        build(CURRENT, current, "deploy/Dockerfile", "--target=production"),
        build("medmost-simulator:latest", current, "deploy/Dockerfile"),
    ]


def start_docker(machine: Machine, archives: list[Path]) -> None:
    plugins = machine.root / "usr/local/lib/docker/cli-plugins"
    plugins.mkdir(parents=True)
    shutil.copy(compose_plugin(), plugins)
    machine.shell("systemctl start docker")
    for archive in archives:
        with archive.open("rb") as file:
            machine.shell("docker load", stdin=file)
        archive.unlink()
