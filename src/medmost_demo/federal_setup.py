"""Configure the federal demo with the commands of a real installation, and equip its doctors."""

import asyncio
import sys
from base64 import b64encode
from pathlib import Path
from typing import Final

import orjson
import tomlkit
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from medmost.domain.errors import Fatal
from medmost.translation import gettext as _
from medmost_stand.doctor import new_token

SIMULATOR_DIR: Final = "stand"
"""The subdirectory in which the simulator provides the answers for `access`, and the dictionaries."""
_TOKEN_SCRIPT: Final = Path(__file__).with_name("token.js")


async def configure(folder: Path) -> None:
    """Run the commands of a rehearsal, and enable writes, for which an installation needs an approval."""
    provided = folder / SIMULATOR_DIR
    await _medmost("init", folder)
    await _medmost("access", "--config", folder, "--answers", provided / "answers.toml", "--register")
    path = folder / "medmost.toml"
    settings = tomlkit.parse(path.read_text(encoding="utf-8"))
    settings["stages"] = dict.fromkeys(settings.unwrap()["stages"], "full")
    path.write_text(tomlkit.dumps(settings), encoding="utf-8")
    await _medmost("dictionaries", "load", provided / "dictionaries", "--config", folder)


async def _medmost(*arguments: str | Path) -> None:
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "medmost.cli.start", *arguments),
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    output, __ = await process.communicate()
    if process.returncode:
        command, text = arguments[0], output.decode()
        raise Fatal("MM-DEMO-STAND", _(t"medmost {command} failed: {text}"))


def equip_doctors(folder: Path, visitor_snils: str | None) -> None:
    """Have the simulator sign for every doctor except the visitor, who gets a key in the browser."""
    command = [sys.executable, "-m", "medmost_stand.doctor"]
    if visitor_snils is not None:
        command += ["--except", visitor_snils]
        (folder / "cadesplugin_api.js").write_text(_token_script(visitor_snils), encoding="utf-8")
    path = folder / "systems.toml"
    systems = tomlkit.parse(path.read_text(encoding="utf-8"))
    systems["gosuslugi"]["remd"]["doctor_command"] = command
    path.write_text(tomlkit.dumps(systems), encoding="utf-8")


def _token_script(snils: str) -> str:
    key, certificate = new_token(snils)
    encoded = {
        "key": key.private_bytes(Encoding.DER, PrivateFormat.PKCS8, NoEncryption()),
        "certificate": certificate.public_bytes(Encoding.DER),
        "issuer": certificate.issuer.public_bytes(),
    }
    token = {name: b64encode(value).decode() for name, value in encoded.items()} | {
        "serial": f"{certificate.serial_number:040x}",
        "snils": snils,
        "from": certificate.not_valid_before_utc.isoformat(),
        "until": certificate.not_valid_after_utc.isoformat(),
    }
    return f"const DEMO_TOKEN = {orjson.dumps(token).decode()};\n{_TOKEN_SCRIPT.read_text(encoding='utf-8')}"
