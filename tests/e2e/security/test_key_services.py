"""The state's key in Vault and on a PKCS #11 token: real ones, asked by real commands."""

from __future__ import annotations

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

from medmost.config.secrets import outside_key
from medmost.crypto import vault as vault_key
from medmost.crypto.master_key import KeyUnavailable
from medmost.domain.errors import Fatal
from services import brokers
from support.e2e.processes import Process, Systems, answers, command, link_everyone, stand, until

sys.path.insert(0, str(brokers.ROOT / "tools"))
from vault_server import call

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.slow]
SOFTHSM = Path("/usr/lib/softhsm/libsofthsm2.so")


@pytest.fixture(scope="module")
def vault() -> dict[str, Any]:
    """Vault with a token that may use the key `medmost` and nothing else."""
    brokers.broker("vault")
    entry = brokers.entry_of("vault")
    may = "".join(
        f'path "transit/{act}/medmost" {{ capabilities = ["update"] }}\n' for act in ("encrypt", "decrypt")
    )
    call(entry, "PUT", "sys/policies/acl/medmost", {"policy": may})
    made = call(entry, "POST", "auth/token/create", {"policies": ["medmost"], "no_default_policy": True})
    return entry | {"use": made["auth"]["client_token"]}


@pytest.fixture(scope="module")
def tokens(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, str]]:
    """The environment in which SoftHSM has the token `medmost`, with the key `state` on it."""
    if not SOFTHSM.exists():
        (pytest.fail if os.environ.get("MEDMOST_REQUIRE_SERVICES") == "1" else pytest.skip)(
            "SoftHSM is not installed"
        )
    folder = tmp_path_factory.mktemp("tokens")
    (folder / "softhsm.conf").write_text(f"directories.tokendir = {folder}\nlog.level = ERROR\n")
    environ = {"SOFTHSM2_CONF": str(folder / "softhsm.conf")}
    with pytest.MonkeyPatch.context() as here:
        here.setenv("SOFTHSM2_CONF", environ["SOFTHSM2_CONF"])  # the library reads it once in a process
        new = [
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
        subprocess.run(new, check=True, capture_output=True, timeout=60)
        make = (
            "import sys, pkcs11; token = pkcs11.lib(sys.argv[1]).get_token(token_label='medmost')\n"
            "with token.open(rw=True, user_pin='1234') as one:\n"
            "    one.generate_key(pkcs11.KeyType.AES, 256, label='state', store=True)"
        )
        subprocess.run(
            [sys.executable, "-c", make, str(SOFTHSM)], check=True, capture_output=True, timeout=60
        )
        yield environ


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def systems(tmp_path_factory: pytest.TempPathFactory) -> AsyncIterator[Systems]:
    async with stand(tmp_path_factory.mktemp("key-services"), people=12, seed=5) as found:
        yield found


def secret(folder: Path, name: str, text: str) -> str:
    """Writes a file of secrets and returns the reference to it."""
    file = folder / "secrets" / name
    file.parent.mkdir(exist_ok=True)
    file.write_text(text + "\n")
    file.chmod(0o600)
    return f"file:secrets/{name}"


def in_vault(folder: Path, vault: dict[str, Any], key: str = "medmost", token: str = "") -> str:
    shutil.copy(vault["ca"], folder / "vault-ca.pem")
    reference = secret(folder, "vault-token", token or vault["use"])
    return f"vault:{vault['url']}/transit/{key}?token={reference}&ca=vault-ca.pem"


def on_token(folder: Path, pin: str = "1234", labels: str = "token=medmost;object=state") -> str:
    return f"pkcs11:{labels}?module-path={SOFTHSM}&pin-source={secret(folder, 'pin', pin)}"


async def counts(systems: Systems, **environ: str) -> Any:
    told = (await command(systems, "status", "--json", **environ)).json()
    return {kind: numbers["level"] for kind, numbers in told["kinds"].items()}


async def test_a_state_moves_into_vault_and_on_to_a_token(
    systems: Systems, vault: dict[str, Any], tokens: dict[str, str]
) -> None:
    await link_everyone(systems)
    assert (await command(systems, "migrate")).code in (0, 1)
    before = await counts(systems)
    assert sum(before.values()) > 50
    here = systems.folder
    present = {}
    for reference in (in_vault(here, vault), on_token(here)):
        moved = await command(systems, "key", "rotate", "--to", reference, "--json", **tokens, **present)
        assert (moved.code, moved.json()["set"]) == (0, reference), str(moved)
        present = {"MEDMOST_STATE__KEY": reference}
        assert await counts(systems, **tokens, **present) == before
        # the same key, used anew
        again = await command(systems, "key", "rotate", "--json", **tokens, **present)
        assert (again.code, again.json()["done"], again.json()["set"]) == (0, True, None), str(again)
        assert again.json()["bodies"] > 50
        assert await counts(systems, **tokens, **present) == before
    other = await command(systems, "status", **tokens)  # the key file that it began with
    assert (other.code, "MM-KEY-OTHER" in other.err) == (2, True), str(other)
    assert (await command(systems, "journal", "verify", **tokens, **present)).code == 0
    copy = here.parent / "copy.db"
    assert (await command(systems, "backup", str(copy), **tokens, **present)).code == 0
    restored = await command(systems, "restore", str(copy), **tokens, **present)
    assert restored.code == 0, str(restored)
    assert sum((await counts(systems, **tokens, **present)).values()) == sum(before.values())


async def test_checkpoints_of_the_journal_are_signed_there(
    systems: Systems, vault: dict[str, Any], tokens: dict[str, str], tmp_path: Path
) -> None:
    """Each kind of key that a service can have; whoever checks needs its public part only."""
    may = (
        'path "transit/sign/journal-*" { capabilities = ["update"] }\n'
        'path "transit/keys/journal-*" { capabilities = ["read"] }\n'
    )
    call(vault, "PUT", "sys/policies/acl/journal", {"policy": may})
    token = call(vault, "POST", "auth/token/create", {"policies": ["journal"], "no_default_policy": True})
    signs = vault | {"use": token["auth"]["client_token"]}
    for kind in ("ed25519", "ecdsa-p256"):
        call(vault, "POST", f"transit/keys/journal-{kind}", {"type": kind})
    make = (
        "import sys, pkcs11\n"
        "from pkcs11.util.ec import encode_named_curve_parameters as curve\n"
        "token = pkcs11.lib(sys.argv[1]).get_token(token_label='medmost')\n"
        "with token.open(rw=True, user_pin='1234') as one:\n"
        "    made = one.create_domain_parameters(pkcs11.KeyType.EC,\n"
        "        {pkcs11.Attribute.EC_PARAMS: curve('secp256r1')}, local=True)\n"
        "    made.generate_keypair(label='journal', store=True)"
    )
    subprocess.run([sys.executable, "-c", make, str(SOFTHSM)], check=True, capture_output=True, timeout=60)
    file, public = tmp_path / "journal.txt", tmp_path / "key.pem"
    for number, reference in enumerate(
        (
            in_vault(systems.folder, signs, "journal-ed25519"),
            in_vault(systems.folder, signs, "journal-ecdsa-p256"),
            on_token(systems.folder, labels="token=medmost;object=journal"),
        )
    ):
        environ = tokens | {
            "MEDMOST_JOURNAL__KEY": reference,
            "MEDMOST_STATE__URL": f"sqlite:///{tmp_path}/{number}.db",
            "MEDMOST_STATE__PEOPLE": f"{tmp_path}/{number}.people",
        }
        exported = await command(systems, "journal", "export", "--to", str(file), **environ)
        assert exported.code == 0, str(exported)
        public.write_text((await command(systems, "journal", "key", **environ)).out)
        checked = await command(tmp_path, "journal", "verify", str(file), "--key", str(public), "--json")
        assert (checked.code, checked.json()["entries"] > 0) == (0, True), str(checked)


async def test_medmost_waits_for_a_sealed_vault(
    systems: Systems, vault: dict[str, Any], tmp_path: Path
) -> None:
    """A new state, whose first key lies in Vault already."""
    environ = {
        "MEDMOST_STATE__KEY": in_vault(systems.folder, vault),
        "MEDMOST_STATE__URL": f"sqlite:///{tmp_path}/s.db",
    }
    environ["MEDMOST_STATE__PEOPLE"] = str(tmp_path / "people")
    assert (await command(systems, "status", **environ)).code in (0, 1)
    call(vault, "PUT", "sys/seal", {})
    try:
        refused = await command(systems, "status", **environ)
        assert refused.code == 2
        assert "MM-KEY-AWAY" in refused.err
        assert "запечатан" in refused.err
        whole = {**os.environ, "MEDMOST_CONFIG": str(systems.folder), **environ}
        process = Process("waiting", ["medmost.cli.main", "run"], tmp_path / "run.log", whole)
        await process.start()
        try:

            async def waits() -> bool:
                return "waiting for the state's key" in process.tail()

            await until(waits, "medmost says that it waits", 40)
            call(vault, "PUT", "sys/unseal", {"key": vault["unseal"]})
            await answers(f"{systems.console}/health/live", process)
        finally:
            await process.stop()
    finally:
        call(vault, "PUT", "sys/unseal", {"key": vault["unseal"]})


async def test_vault_says_no_plainly(vault: dict[str, Any], tmp_path: Path) -> None:
    def key(name: str = "medmost", token: str = "") -> Any:
        return outside_key(tmp_path, {}, in_vault(tmp_path, vault, name, token))

    sealed = key().seal(b"keys")
    assert key().open(sealed) == b"keys"
    call(vault, "POST", "transit/keys/another", {})
    with pytest.raises(ValueError, match="authentication"):
        key("another", vault["token"]).open(sealed)
    for name, token, words in (
        ("medmost", "hvs.ended", "rejected the token"),
        ("none", "", "no access to transit/none"),
        ("none", vault["token"], "no key transit/none"),
    ):
        with pytest.raises(KeyUnavailable, match=words) as refused:
            key(name, token).open(sealed)
        assert refused.value.code == "MM-KEY-DENIED"
    mended = key(token="hvs.ended")
    secret(tmp_path, "vault-token", vault["use"])  # as Vault's agent does
    assert mended.open(sealed) == b"keys"
    (tmp_path / "secrets" / "vault-token").unlink()
    with pytest.raises(KeyUnavailable, match=r"file .* does not exist"):
        mended.seal(b"")


async def test_a_vault_that_does_not_answer_is_told_plainly(
    vault: dict[str, Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(vault_key, "SECONDS", 0.5)
    secret(tmp_path, "vault-token", "any")

    def refusal(address: str) -> str:
        key = outside_key(tmp_path, {}, f"vault:{address}/transit/medmost?token=file:secrets/vault-token")
        with pytest.raises(KeyUnavailable) as refused:
            key.seal(b"")
        assert refused.value.code == "MM-KEY-AWAY"
        return refused.value.en

    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = f"http://127.0.0.1:{silent.getsockname()[1]}"
        assert "did not respond" in refusal(address)
    assert "cannot be reached" in refusal(address)
    assert "certificate is not trusted" in refusal(vault["url"])  # no `ca`
    assert "not Vault" in refusal(vault["url"].replace("https", "http"))


async def test_a_token_says_no_plainly(tokens: dict[str, str], tmp_path: Path) -> None:
    good = outside_key(tmp_path, {}, on_token(tmp_path))
    sealed = good.seal(b"keys")
    assert outside_key(tmp_path, {}, on_token(tmp_path)).open(sealed) == b"keys"
    with pytest.raises(ValueError, match="Error"):
        good.open(sealed[:-1] + bytes([sealed[-1] ^ 1]))
    for labels, words in (
        ("token=lost;object=state", "no token lost"),
        ("token=medmost;object=lost", "no key lost"),
    ):
        with pytest.raises(KeyUnavailable, match=words):
            outside_key(tmp_path, {}, on_token(tmp_path, labels=labels)).seal(b"")
    for _ in range(20):  # a token that counts them is locked long before
        with pytest.raises(KeyUnavailable, match="rejected the PIN") as refused:
            outside_key(tmp_path, {}, on_token(tmp_path, pin="9999")).seal(b"")
        assert "9999" not in str(refused.value)
    secret(tmp_path, "pin", "1234")
    assert good.seal(b"mended")


@pytest.mark.parametrize(
    "reference",
    [
        "vault:", "vault:medmost", "vault:https://h/transit/medmost", "vault:https://h/medmost?token=file:t",
        "vault:https://h/transit/medmost?token=hvs.plain", "vault:https://h:0/transit/k?token=file:t",
        "vault:https://h/transit/k?token=file:t&tokne=1", "vault:ftp://h/transit/k?token=file:t",
        "vault:https://[/a/b?c=d",
        "vault:https://h/transit/k?token=file:t&ca=none.pem", "pkcs11:", "pkcs11:token=a",
        "pkcs11:token=a;object=b?module-path=/x", "pkcs11:token=a;object=b?pin-source=file:p",
        "pkcs11:token=a;object=b;serial=1?module-path=/x&pin-source=file:p",
        "pkcs11:token=a;object=b?module-path=/x&pin-source=1234",
    ],
)  # fmt: skip
async def test_a_reference_that_names_no_key_is_refused(tmp_path: Path, reference: str) -> None:
    with pytest.raises(Fatal) as refused:
        outside_key(tmp_path, {}, reference)
    assert refused.value.code == "MM-CFG-SECRET"
    assert "hvs.plain" not in str(refused.value)
