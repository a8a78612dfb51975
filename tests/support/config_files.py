"""A minimal configuration directory, for tests that load settings as an installation does."""

import base64
from pathlib import Path

from medmost.config import Config, load_config

MAIN = """\
[state]
url = "sqlite:///state.db"
key = "file:medmost.key"
[queue]
url = "embedded:"
[console]
host = "127.0.0.1"
port = 8800
[poll]
min = 300
max = 900
[environment]
name = "stand"
[contacts]
support = "Поддержка: 8-800"
[stages]
policy = "full"
visit = "roll-out:5"
"""
SYSTEMS = """\
[gosuslugi]
base_url = "http://127.0.0.1:8801/"
api_key = "file:secrets/gosuslugi.api-key"
signer = "openssl-gost"
key = "file:secrets/gosuslugi.key.pem"
certificate = "file:secrets/gosuslugi.cert.pem"
webhook_secret = "env:HOOK"
client = "medmost"
environment = "stand"
[emias]
base_url = "http://127.0.0.1:8802"
client_id = "medmost"
client_secret = "file:secrets/emias.client-secret"
api_key = "file:secrets/emias.api-key"
webhook_secret = "file:secrets/emias.webhook"
environment = "stand"
"""
SECRETS = {
    "gosuslugi.api-key": "0c1f-key",
    "gosuslugi.key.pem": "PEM",
    "gosuslugi.cert.pem": "PEM",
    "emias.client-secret": "emias-secret-value",
    "emias.api-key": "emias-api-key-value",
    "emias.webhook": "whsec_ZW1pYXM=",
}
ENVIRON = {"HOOK": "whsec_Z29zdXNsdWdp"}


def write_config(folder: Path) -> Path:
    (folder / "secrets").mkdir(parents=True)
    files = {f"secrets/{name}": text + "\n" for name, text in SECRETS.items()}
    files["medmost.key"] = base64.b64encode(bytes(range(32))).decode()
    for name, text in files.items():
        (folder / name).write_text(text)
        (folder / name).chmod(0o600)
    (folder / "medmost.toml").write_text(MAIN)
    (folder / "systems.toml").write_text(SYSTEMS)
    return folder


def load_with(folder: Path, *, main: str = "", emias: str = "", **secrets: str) -> Config:
    """Load a new configuration with `main` appended, another `[emias]` table and more files in `secrets/`."""
    write_config(folder)
    (folder / "medmost.toml").write_text(MAIN + main)
    if emias:
        gosuslugi = SYSTEMS.partition("[emias]")[0]
        (folder / "systems.toml").write_text(f'{gosuslugi}[emias]\nenvironment = "stand"\n{emias}')
    for name, text in secrets.items():
        (folder / "secrets" / name).touch(mode=0o600)
        (folder / "secrets" / name).write_text(text)
    return load_config(folder, ENVIRON)
