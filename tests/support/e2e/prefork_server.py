"""The process that loads medmost and the simulator once, and forks for each request (see `prefork`).

It preloads only modules and caches that do not depend on a configuration. It must not start threads.
"""

import asyncio
import atexit
import gc
import importlib
import json
import os
import pkgutil
import selectors
import signal
import socket
import sys
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, get_args

from support.e2e.prefork_client import SETUP_VARIABLE

PACKAGES = ("medmost", "medmost_stand")
LAZY_IMPORTS = (
    "alembic.command",
    "alembic.config",
    "anyio._backends._asyncio",
    "apprise",
    "duckdb",
    "psycopg",
    "sqlalchemy.dialects.postgresql.psycopg",
    "sqlalchemy.dialects.sqlite",
    "typer._adapters",
    "uvicorn.lifespan.on",
    "uvicorn.protocols.http.auto",
    "uvicorn.protocols.websockets.auto",
)
"""Libraries that the programs import on first use."""
MAX_REQUEST_BYTES = 1 << 17


def _preload() -> None:
    """Import the modules and fill the caches that every process would otherwise fill for itself."""
    gc.disable()
    for name in PACKAGES:
        for module_info in pkgutil.walk_packages(importlib.import_module(name).__path__, f"{name}."):
            if not module_info.name.endswith("__main__") and ".migrations." not in module_info.name:
                importlib.import_module(module_info.name)
    for name in LAZY_IMPORTS:
        importlib.import_module(name)

    from apprise.plugins import N_MGR
    from pydantic import TypeAdapter

    from medmost.config.settings import Config
    from medmost.crypto.cipher import Cipher
    from medmost.mapping import load_mappings
    from medmost.systems.adapter.definition.load import shipped
    from medmost_stand.auth.openssl import has_gost
    from medmost_stand.gosuslugi.esia.keys import _generate_rsa_pair
    from support.console.shared_routes import copy_application, share_routes

    N_MGR.load_modules()
    TypeAdapter(int)  # searches for pydantic plugins
    load_mappings()
    _cache_fields(Config)
    shipped("gosuslugi")
    shipped("emias")
    Cipher(bytes(32))  # initializes OpenSSL
    _generate_rsa_pair()
    has_gost()
    share_routes()
    copy_application(())
    copy_application(("/fer/ErWebService",))
    copy_application(("/remd",))
    _rehearse_startup()
    gc.freeze()
    gc.enable()


def _rehearse_startup() -> None:
    """Start a simulator, load its configuration, create a database and parse a command, then discard them.

    This fills the caches of the libraries: regular expressions, type decoders and SQL dialects.
    """
    from typer.main import get_command

    from medmost.cli.lazy_commands import prune_commands
    from medmost.cli.main import app
    from medmost.config import load_config
    from medmost.features.federal.documents.cda.editions import load_editions
    from medmost.store.schema.upgrade import upgrade
    from medmost_stand.main import settings_of
    from medmost_stand.simulator import Simulator

    async def start_and_stop(simulator: Simulator) -> None:
        await simulator.start()
        await simulator.stop()

    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        options = ["--people", "10", "--gosuslugi-port", "0", "--emias-port", "0", "--write-config", name]
        asyncio.run(start_and_stop(Simulator(settings_of(options))))
        load_config(folder, {})
        load_editions(folder / "documents")
        upgrade(folder / "state.db")
    get_command(prune_commands(app, ["status"])).make_context("medmost", ["status"])
    assert threading.active_count() == 1


def _cache_fields(annotation: Any) -> None:
    """Evaluate the annotations of all structs that are nested in a type."""
    from medmost.files.validation import fields_of

    is_struct = hasattr(annotation, "__struct_fields__") and isinstance(annotation, type)
    nested = [field.type for field in fields_of(annotation).values()] if is_struct else get_args(annotation)
    for member in nested:
        _cache_fields(member)


def _serve(requests: socket.socket) -> tuple[dict[str, Any], list[int]] | None:
    """Fork for each request, and report the ID and the exit code of each child to its client.

    A child is killed if its client disconnects.

    Returns:
        In a child, the request and its standard streams. In the server, None after the last request.
    """
    children: dict[int, socket.socket] = {}  # the client's connection, by process ID
    with selectors.DefaultSelector() as selector, _child_exits() as exits:
        selector.register(requests, selectors.EVENT_READ)
        selector.register(exits, selectors.EVENT_READ)
        while True:
            key, _ = selector.select()[0]  # handling one event can invalidate the others
            if key.fileobj is exits:
                exits.recv(4096)
                _report_exits(children, selector)
            elif key.fileobj is not requests:
                selector.unregister(key.fileobj)
                os.kill(key.data, signal.SIGKILL)
            else:
                request, streams, _, _ = socket.recv_fds(requests, MAX_REQUEST_BYTES, 4)
                if not request:
                    for pid in children:
                        os.kill(pid, signal.SIGKILL)
                    return None
                replies = socket.socket(fileno=streams.pop())
                pid = os.fork()
                if pid == 0:
                    for other_replies in children.values():
                        other_replies.close()
                    requests.close()
                    replies.close()
                    return json.loads(request), streams
                for descriptor in streams:
                    os.close(descriptor)
                children[pid] = replies
                selector.register(replies, selectors.EVENT_READ, pid)
                _reply(replies, pid)


@contextmanager
def _child_exits() -> Iterator[socket.socket]:
    """Yield a socket that becomes readable when a child exits. Not every Python has `os.pidfd_open`."""
    reader, writer = socket.socketpair()
    with reader, writer:
        writer.setblocking(False)
        signal.set_wakeup_fd(writer.fileno())
        signal.signal(signal.SIGCHLD, lambda *_: None)
        try:
            yield reader
        finally:
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            signal.set_wakeup_fd(-1)


def _report_exits(children: dict[int, socket.socket], selector: selectors.BaseSelector) -> None:
    for pid in list(children):
        exited, status = os.waitpid(pid, os.WNOHANG)
        if exited:
            with children.pop(pid) as replies:
                with suppress(KeyError):
                    selector.unregister(replies)
                _reply(replies, os.waitstatus_to_exitcode(status))


def _reply(replies: socket.socket, number: int) -> None:
    with suppress(ConnectionError):  # the client has exited before its program
        replies.send(str(number).encode())


def _run(module: str, arguments: list[str], environ: dict[str, str], folder: str, streams: list[int]) -> None:
    """Turn this child into the requested program."""
    os.setsid()
    os.chdir(folder)
    for target, descriptor in enumerate(streams):
        os.dup2(descriptor, target)
        os.close(descriptor)
    os.environ.clear()
    os.environ.update(environ)
    tempfile.tempdir = None  # cached by the server, but the program may have another TMPDIR
    sys.stdin = open(0, encoding="utf-8", closefd=False)  # noqa: SIM115  # open until the process exits
    sys.stdout = open(1, "w", encoding="utf-8", buffering=1, closefd=False)  # noqa: SIM115  # as above
    sys.stderr = open(2, "w", encoding="utf-8", buffering=1, closefd=False)  # noqa: SIM115  # as above
    output = sys.modules["medmost.terminal.output"]  # its consoles detect a terminal when they are created
    output.out.__dict__ = vars(output._console())
    output.err.__dict__ = vars(output._console(stderr=True))
    sys.argv = [module, *arguments]
    exec(environ.get(SETUP_VARIABLE, ""), {})  # noqa: S102  # code from the test that starts the program
    try:
        sys.modules[module].main()
    except SystemExit as exit_request:
        _exit(exit_request.code)
    _exit(None)


def _exit(code: object) -> None:
    """Exit as Python does, but without finalizing the modules, which would take 0.2 s."""
    if isinstance(code, str):
        print(code, file=sys.stderr)  # noqa: T201  # as `sys.exit` does
    threading._shutdown()  # type: ignore[attr-defined]  # waits for threads, as the interpreter does
    atexit._run_exitfuncs()
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(code if isinstance(code, int) else int(code is not None))


if __name__ == "__main__":
    _preload()
    sys.path.remove(os.getcwd())  # noqa: PTH109  # programs must not be able to import the tests
    forked = _serve(socket.socket(fileno=os.dup(0)))
    if forked is not None:
        _run(**forked[0], streams=forked[1])
    _exit(None)
