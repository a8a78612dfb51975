"""A console in which a doctor signs real documents, over the in-memory clinic."""

import dataclasses
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from io import BytesIO
from pathlib import Path
from typing import Any

import aiohttp
import msgspec
from tools.ports import free_port

from medmost.config.settings import ConsoleSettings
from medmost.domain.record import Side
from medmost.store.channels import documents
from medmost.store.channels.documents import StoredDocument
from support.console.server import CONFIG, Client, ConsoleEnv, app_of, serve_console
from support.console.users import add_accounts
from support.documents.clinic import DOCTOR, DRAFTS, clinic, deliver, record, waiting
from support.fakes.remd import Register
from support.memory.app import mappings


@asynccontextmanager
async def doctors_console(folder: Path, register: Register | None = None) -> AsyncIterator[ConsoleEnv]:
    """Start the console. The account `doctor` has the SNILS of the doctor of every result."""
    async with clinic(folder, remd=register.at(folder) if register else None) as env:
        if register:
            register.connect(env)
        await env.database.write(add_accounts)
        port = free_port()
        console = ConsoleSettings(port=port, public_url=f"http://127.0.0.1:{port}", second_factor=())
        app = app_of(env, folder, msgspec.structs.replace(CONFIG, console=console))
        async with serve_console(env, dataclasses.replace(app, drafts=DRAFTS[env.engine])) as server:
            await set_snils(server, DOCTOR)
            yield server


async def set_snils(env: ConsoleEnv, snils: str) -> None:
    """Replace the SNILS of the account `doctor`, or remove it."""
    stored = env.backend.context.cipher.encrypt("account", "doctor", None, snils.encode()) if snils else None
    query = "UPDATE account SET snils = ? WHERE name = 'doctor'"
    await env.backend.database.write(lambda tx: tx.execute(query, (stored,)))


def result(name: str, value: str = "135", flag: str = "normal", **fields: Any) -> dict[str, Any]:
    """Return a result of EMIAS with one row. `name` is its number and its title."""
    mapping = mappings()["result"]
    row = mapping.read(Side.EMIAS, record("result")).fields["observations"][0] | {
        "value": value,
        "flag": flag,
    }
    return record("result", document_id=name, title=name, observations=[row], **fields)


async def add_results(env: ConsoleEnv, *results: dict[str, Any]) -> list[str]:
    """Add results to EMIAS, create their documents and return their references."""
    refs = [env.backend.emias.put("result", doc) for doc in results]
    await deliver(env.backend)
    return refs


async def unsigned(env: ConsoleEnv) -> list[StoredDocument]:
    return await waiting(env.backend, 1000)


async def change(env: ConsoleEnv, document: StoredDocument, **fields: Any) -> None:
    """Replace attributes of a stored document."""
    changed = msgspec.structs.replace(document, **fields)
    await env.backend.database.write(lambda tx: documents.save(tx, env.backend.context.cipher, changed))


async def upload(client: Client, files: dict[str, bytes]) -> tuple[int, list[str], str]:
    """Upload files. Return the number of accepted signatures, the errors of the others, and the page."""
    form = aiohttp.FormData({"_csrf": client.csrf_token})
    for name, content in files.items():
        form.add_field("signature", BytesIO(content), filename=name)
    async with client.session.post("/signing?lang=en", data=form) as response:
        page = await response.text()
    errors = re.findall(r'data-result="rejected">.*?</span> (.*)', page)
    return page.count('data-result="accepted"'), errors, page
