"""Tests for storing keys in Vault and on a PKCS #11 token, using a real Vault server and SoftHSM."""

import os
import shutil
import socket
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio

from medmost.config.secrets import resolve_master_key
from medmost.crypto import vault as vault_key
from medmost.crypto.master_key import KeyUnavailable
from medmost.domain.errors import Fatal
from services import brokers
from support.e2e import prefork
from support.e2e.processes import (
    Process,
    Systems,
    command,
    link_all_citizens,
    simulator_process,
    until,
    wait_until_ready,
)

sys.path.insert(0, str(brokers.ROOT / "tools"))
from servers.vault import call

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.slow]
SOFTHSM = Path("/usr/lib/softhsm/libsofthsm2.so")


@pytest.fixture(scope="module")
def vault() -> dict[str, Any]:
    """Return the Vault connection details, with a token that can use only the key `medmost`."""
    brokers.broker("vault")
    entry = brokers.entry_of("vault")
    acl_policy = "".join(
        f'path "transit/{operation}/medmost" {{ capabilities = ["update"] }}\n'
        for operation in ("encrypt", "decrypt")
    )
    call(entry, "PUT", "sys/policies/acl/medmost", {"policy": acl_policy})
    response = call(entry, "POST", "auth/token/create", {"policies": ["medmost"], "no_default_policy": True})
    return entry | {"use": response["auth"]["client_token"]}


@pytest.fixture(scope="module")
def tokens(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, str]]:
    """Yield environment variables for a SoftHSM token named `medmost` that contains the key `state`."""
    if not SOFTHSM.exists():
        (pytest.fail if os.environ.get("MEDMOST_REQUIRE_SERVICES") == "1" else pytest.skip)(
            "SoftHSM is not installed"
        )
    directory = tmp_path_factory.mktemp("tokens")
    (directory / "softhsm.conf").write_text(f"directories.tokendir = {directory}\nlog.level = ERROR\n")
    environ = {"SOFTHSM2_CONF": str(directory / "softhsm.conf")}
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setenv("SOFTHSM2_CONF", environ["SOFTHSM2_CONF"])  # read only once per process
        init_command = [
            "softhsm2-util",
            "--init-token",
            "--free",
            "--label",
            "medmost",
            "--so-pin",
            "87654321",
            "--pin",
            "1234",
        ]
        subprocess.run(init_command, check=True, capture_output=True, timeout=60)
        script = (
            "import sys, pkcs11; token = pkcs11.lib(sys.argv[1]).get_token(token_label='medmost')\n"
            "with token.open(rw=True, user_pin='1234') as one:\n"
            "    one.generate_key(pkcs11.KeyType.AES, 256, label='state', store=True)"
        )
        subprocess.run(
            [sys.executable, "-c", script, str(SOFTHSM)], check=True, capture_output=True, timeout=60
        )
        yield environ


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def systems(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Systems]:
    async with simulator_process(tmp_path_factory.mktemp("key-services"), people=12, seed=5) as simulator:
        yield simulator


def write_secret(directory: Path, name: str, text: str) -> str:
    """Write a secret file and return a reference to it."""
    file = directory / "secrets" / name
    file.parent.mkdir(exist_ok=True)
    file.write_text(text + "\n")
    file.chmod(0o600)
    return f"file:secrets/{name}"


def vault_reference(directory: Path, vault: dict[str, Any], key: str = "medmost", token: str = "") -> str:
    shutil.copy(vault["ca"], directory / "vault-ca.pem")
    reference = write_secret(directory, "vault-token", token or vault["use"])
    return f"vault:{vault['url']}/transit/{key}?token={reference}&ca=vault-ca.pem"


def pkcs11_reference(directory: Path, pin: str = "1234", labels: str = "token=medmost;object=state") -> str:
    return f"pkcs11:{labels}?module-path={SOFTHSM}&pin-source={write_secret(directory, 'pin', pin)}"


async def in_sync_counts(systems: Systems, **environ: str) -> Any:
    status = (await command(systems, "status", "--json", **environ)).json()
    return {kind: numbers["level"] for kind, numbers in status["kinds"].items()}


async def test_key_is_rotated_to_vault_and_then_to_token(
    systems: Systems, vault: dict[str, Any], tokens: dict[str, str]
) -> None:
    await link_all_citizens(systems)
    assert (await command(systems, "migrate")).code in (0, 1)
    before = await in_sync_counts(systems)
    assert sum(before.values()) > 50
    config_dir = systems.folder
    key_environ = {}
    for reference in (vault_reference(config_dir, vault), pkcs11_reference(config_dir)):
        rotated = await command(
            systems, "key", "rotate", "--to", reference, "--json", **tokens, **key_environ
        )
        assert (rotated.code, rotated.json()["set"]) == (0, reference), str(rotated)
        key_environ = {"MEDMOST_STATE__KEY": reference}
        assert await in_sync_counts(systems, **tokens, **key_environ) == before
        # Without `--to`, the data is re-encrypted under the same external key.
        rotated_again = await command(systems, "key", "rotate", "--json", **tokens, **key_environ)
        assert (rotated_again.code, rotated_again.json()["done"], rotated_again.json()["set"]) == (
            0,
            True,
            None,
        ), str(rotated_again)
        assert rotated_again.json()["bodies"] > 50
        assert await in_sync_counts(systems, **tokens, **key_environ) == before
    with_old_key = await command(systems, "status", **tokens)  # uses the original key file
    assert (with_old_key.code, "MM-KEY-OTHER" in with_old_key.err) == (2, True), str(with_old_key)
    assert (await command(systems, "journal", "verify", **tokens, **key_environ)).code == 0
    copy = config_dir.parent / "copy.db"
    assert (await command(systems, "backup", str(copy), **tokens, **key_environ)).code == 0
    restored = await command(systems, "restore", str(copy), **tokens, **key_environ)
    assert restored.code == 0, str(restored)
    assert sum((await in_sync_counts(systems, **tokens, **key_environ)).values()) == sum(before.values())


async def test_journal_checkpoints_are_signed_with_external_keys(
    systems: Systems, vault: dict[str, Any], tokens: dict[str, str], tmp_path: Path
) -> None:
    """Every supported key type works, and verification needs only the public key."""
    acl_policy = (
        'path "transit/sign/journal-*" { capabilities = ["update"] }\n'
        'path "transit/keys/journal-*" { capabilities = ["read"] }\n'
    )
    call(vault, "PUT", "sys/policies/acl/journal", {"policy": acl_policy})
    token = call(vault, "POST", "auth/token/create", {"policies": ["journal"], "no_default_policy": True})
    signing_vault = vault | {"use": token["auth"]["client_token"]}
    for key_type in ("ed25519", "ecdsa-p256"):
        call(vault, "POST", f"transit/keys/journal-{key_type}", {"type": key_type})
    script = (
        "import sys, pkcs11\n"
        "from pkcs11.util.ec import encode_named_curve_parameters as curve\n"
        "token = pkcs11.lib(sys.argv[1]).get_token(token_label='medmost')\n"
        "with token.open(rw=True, user_pin='1234') as one:\n"
        "    made = one.create_domain_parameters(pkcs11.KeyType.EC,\n"
        "        {pkcs11.Attribute.EC_PARAMS: curve('secp256r1')}, local=True)\n"
        "    made.generate_keypair(label='journal', store=True)"
    )
    subprocess.run([sys.executable, "-c", script, str(SOFTHSM)], check=True, capture_output=True, timeout=60)
    file = tmp_path / "journal.txt"
    public_key = tmp_path / "key.pem"
    for number, reference in enumerate(
        (
            vault_reference(systems.folder, signing_vault, "journal-ed25519"),
            vault_reference(systems.folder, signing_vault, "journal-ecdsa-p256"),
            pkcs11_reference(systems.folder, labels="token=medmost;object=journal"),
        )
    ):
        environ = tokens | {
            "MEDMOST_JOURNAL__KEY": reference,
            "MEDMOST_STATE__URL": f"sqlite:///{tmp_path}/{number}.db",
            "MEDMOST_STATE__PEOPLE": f"{tmp_path}/{number}.people",
        }
        exported = await command(systems, "journal", "export", "--to", str(file), **environ)
        assert exported.code == 0, str(exported)
        public_key.write_text((await command(systems, "journal", "key", **environ)).out)
        checked = await command(tmp_path, "journal", "verify", str(file), "--key", str(public_key), "--json")
        assert (checked.code, checked.json()["entries"] > 0) == (0, True), str(checked)


async def test_startup_waits_for_sealed_vault(
    systems: Systems, vault: dict[str, Any], tmp_path: Path
) -> None:
    """The database is new, and its key is stored in Vault from the start."""
    environ = {
        "MEDMOST_STATE__KEY": vault_reference(systems.folder, vault),
        "MEDMOST_STATE__URL": f"sqlite:///{tmp_path}/s.db",
    }
    environ["MEDMOST_STATE__PEOPLE"] = str(tmp_path / "people")
    assert (await command(systems, "status", **environ)).code in (0, 1)
    call(vault, "PUT", "sys/seal", {})
    try:
        failed = await command(systems, "status", **environ)
        assert failed.code == 2
        assert "MM-KEY-AWAY" in failed.err
        assert "запечатан" in failed.err
        full_environ = {**os.environ, "MEDMOST_CONFIG": str(systems.folder), **environ}
        full_environ |= prefork.setup("from medmost.server import run; run.KEY_SECONDS = 0.5")
        process = Process("waiting", ["medmost.cli.main", "run"], tmp_path / "run.log", full_environ)
        await process.start()
        try:

            async def is_waiting() -> bool:
                return "waiting for the state's key" in process.tail()

            await until(is_waiting, "medmost reports that it is waiting", 40)
            call(vault, "PUT", "sys/unseal", {"key": vault["unseal"]})
            await wait_until_ready(f"{systems.console}/health/live", process)
        finally:
            await process.stop()
    finally:
        call(vault, "PUT", "sys/unseal", {"key": vault["unseal"]})


async def test_vault_access_errors_are_explained(vault: dict[str, Any], tmp_path: Path) -> None:
    def key(name: str = "medmost", token: str = "") -> Any:
        return resolve_master_key(tmp_path, {}, vault_reference(tmp_path, vault, name, token))

    ciphertext = key().encrypt(b"keys")
    assert key().decrypt(ciphertext) == b"keys"
    call(vault, "POST", "transit/keys/another", {})
    with pytest.raises(ValueError, match="authentication"):
        key("another", vault["token"]).decrypt(ciphertext)
    for name, token, message in (
        ("medmost", "hvs.ended", "rejected the token"),
        ("none", "", "no access to transit/none"),
        ("none", vault["token"], "the key transit/none does not exist"),
    ):
        with pytest.raises(KeyUnavailable, match=message) as raised:
            key(name, token).decrypt(ciphertext)
        assert raised.value.code == "MM-KEY-DENIED"
    renewed = key(token="hvs.ended")
    write_secret(tmp_path, "vault-token", vault["use"])  # replace the token, as Vault Agent does
    assert renewed.decrypt(ciphertext) == b"keys"
    (tmp_path / "secrets" / "vault-token").unlink()
    with pytest.raises(KeyUnavailable, match=r"file .* does not exist"):
        renewed.encrypt(b"")


async def test_vault_connection_errors_are_explained(
    vault: dict[str, Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(vault_key, "TIMEOUT_SECONDS", 0.5)
    write_secret(tmp_path, "vault-token", "any")

    def error_message(address: str) -> str:
        key = resolve_master_key(
            tmp_path, {}, f"vault:{address}/transit/medmost?token=file:secrets/vault-token"
        )
        with pytest.raises(KeyUnavailable) as raised:
            key.encrypt(b"")
        assert raised.value.code == "MM-KEY-AWAY"
        return raised.value.en

    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = f"http://127.0.0.1:{silent.getsockname()[1]}"
        assert "did not respond" in error_message(address)
    assert "cannot be reached" in error_message(address)
    assert "certificate is not trusted" in error_message(vault["url"])  # no `ca`
    assert "not Vault" in error_message(vault["url"].replace("https", "http"))


async def test_pkcs11_errors_are_explained(tokens: dict[str, str], tmp_path: Path) -> None:
    key = resolve_master_key(tmp_path, {}, pkcs11_reference(tmp_path))
    ciphertext = key.encrypt(b"keys")
    assert resolve_master_key(tmp_path, {}, pkcs11_reference(tmp_path)).decrypt(ciphertext) == b"keys"
    with pytest.raises(ValueError, match="Error"):
        key.decrypt(ciphertext[:-1] + bytes([ciphertext[-1] ^ 1]))
    for labels, message in (
        ("token=lost;object=state", "the token lost was not found"),
        ("token=medmost;object=lost", "the key lost was not found"),
    ):
        with pytest.raises(KeyUnavailable, match=message):
            resolve_master_key(tmp_path, {}, pkcs11_reference(tmp_path, labels=labels)).encrypt(b"")
    for _ in range(20):  # a token that counts failed PIN attempts would be locked long before this
        with pytest.raises(KeyUnavailable, match="rejected the PIN") as raised:
            resolve_master_key(tmp_path, {}, pkcs11_reference(tmp_path, pin="9999")).encrypt(b"")
        assert "9999" not in str(raised.value)
    write_secret(tmp_path, "pin", "1234")
    assert key.encrypt(b"mended")


@pytest.mark.parametrize(
    "reference",
    [
        "vault:",
        "vault:medmost",
        "vault:https://h/transit/medmost",
        "vault:https://h/medmost?token=file:t",
        "vault:https://h/transit/medmost?token=hvs.plain",
        "vault:https://h:0/transit/k?token=file:t",
        "vault:https://h/transit/k?token=file:t&tokne=1",
        "vault:ftp://h/transit/k?token=file:t",
        "vault:https://[/a/b?c=d",
        "vault:https://h/transit/k?token=file:t&ca=none.pem",
        "pkcs11:",
        "pkcs11:token=a",
        "pkcs11:token=a;object=b?module-path=/x",
        "pkcs11:token=a;object=b?pin-source=file:p",
        "pkcs11:token=a;object=b;serial=1?module-path=/x&pin-source=file:p",
        "pkcs11:token=a;object=b?module-path=/x&pin-source=1234",
    ],
)
async def test_invalid_key_reference_is_rejected(tmp_path: Path, reference: str) -> None:
    with pytest.raises(Fatal) as raised:
        resolve_master_key(tmp_path, {}, reference)
    assert raised.value.code == "MM-CFG-SECRET"
    assert "hvs.plain" not in str(raised.value)
