"""Move the ФЕРЗЛ check of a policy forward in the transaction that changes the policy."""

from collections.abc import Collection
from typing import Final

from medmost.crypto.cipher import Cipher
from medmost.domain.pair import Pair
from medmost.domain.patients.identity import ATTRIBUTES
from medmost.store.channels import policy_checks
from medmost.store.transaction import Transaction

_COMPARED_FIELDS: Final = ("policy_number", "status", "clinic_oid")


def expedite_checks(tx: Transaction, cipher: Cipher, policies: Collection[Pair]) -> None:
    """Expedite the policies that have new compared values or an identity conflict since their last query."""
    if policies:
        # A policy whose body must be read again is compared when that read is stored.
        versions = [
            (policy.id, policy.emias.version, policy_digest(cipher, policy))
            for policy in policies
            if not policy.emias.is_unread
        ]
        policy_checks.expedite_changed(tx, versions)
        policy_checks.expedite_conflicted(tx, [policy.id for policy in policies], ATTRIBUTES)


def policy_digest(cipher: Cipher, policy: Pair) -> str:
    fields = policy.emias.current or {}
    return digest_of(cipher, "|".join(str(fields.get(name)) for name in _COMPARED_FIELDS))


def digest_of(cipher: Cipher, text: str) -> str:
    """Return a keyed digest that stays the same after a key rotation."""
    return cipher.stable_index(cipher.blind("policy check", text)).hex()
