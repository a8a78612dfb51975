"""Sign-in, console sessions and second-factor management."""

import asyncio
import hashlib
import secrets
from collections.abc import Awaitable, Callable, Collection
from functools import partial
from typing import Final

import msgspec
import structlog

from medmost.auth import passwords, provider_accounts, second_factor
from medmost.auth import store as accounts
from medmost.auth.oidc import ProviderUser
from medmost.auth.passkeys import Passkeys
from medmost.auth.roles import Role, SignedInUser
from medmost.auth.second_factor import SecondFactor
from medmost.auth.throttle import AttemptThrottle
from medmost.auth.view_limits import RecordViewLimiter
from medmost.crypto.cipher import Cipher
from medmost.domain.errors import Fatal, Refused
from medmost.logging import mask_user_text
from medmost.store.database import Database
from medmost.store.history import journal
from medmost.store.transaction import Transaction, lock_exclusive
from medmost.translation import gettext as _

log = structlog.get_logger("medmost.console")
IDLE_TIMEOUT_SECONDS: Final = 30 * 60.0
"""Idle timeout of a session, in seconds. Automatic page refreshes do not count as activity."""
MAX_SESSION_SECONDS: Final = 10 * 3600.0
"""Maximum lifetime of a session, in seconds. It covers one work shift."""
TOUCH_INTERVAL_SECONDS: Final = 60.0  # the time of the last request is updated at most once a minute
REAUTH_AFTER_SECONDS: Final = 10 * 60.0
"""Seconds after which a sensitive action (bulk changes, users, stages) requires reauthentication."""
MAX_CONCURRENT_HASHES: Final = 4
"""Maximum number of concurrent password verifications. Each one uses 19 MiB and a CPU core."""


class Auth:
    """The authentication service. Accounts and sessions are stored in the state database.

    Args:
        secure: Whether the console is served over HTTPS.
        address: The console's public URL.
        with_code: Roles that require a second factor.
        most_cards: Number of records that a user may view per hour without a reason. See `RecordViewLimiter`.
        alarm: Callback to run when a user exceeds that limit.
    """

    def __init__(
        self,
        database: Database,
        now: Callable[[], float],
        writer: str = "main",
        *,
        secure: bool,
        cipher: Cipher,
        address: str = "",
        with_code: Collection[str] = (),
        most_cards: int = 0,
        alarm: Callable[[], Awaitable[object]] | None = None,
    ) -> None:
        self._database = database
        self._now = now
        self._writer = writer
        self._cipher = cipher
        self._second_factor_roles = frozenset(with_code)
        self._view_limiter = RecordViewLimiter(most_cards, now)
        self._on_view_limit = alarm
        self.secure = secure
        self.passkeys = Passkeys(cipher, now, address)
        self._throttle = AttemptThrottle(now)
        self._hash_slots = asyncio.Semaphore(MAX_CONCURRENT_HASHES)

    @property
    def cookie(self) -> str:
        """The name of the session cookie.

        Browsers accept the `__Host-` prefix only over HTTPS, so it is omitted for plain HTTP on loopback.
        """
        return "__Host-medmost" if self.secure else "medmost"

    async def sign_in(self, name: str, password: str, address: str = "", code: str = "") -> str | None:
        """Authenticate a user and return the token of a new session.

        Return None if the name, the password or the second factor `code` is invalid. `code` is ignored if the
        account has no second factor.

        Raises:
            Fatal MM-USER-LOCKED: There were too many failed attempts for this name in the last 15 minutes.
            Refused MM-USER-CLINIC: The credentials are valid, but the account is locked.
        """
        account = await self._admit(name, address)
        is_active = account is not None and account.disabled_at is None
        async with self._hash_slots:
            password_matches = await passwords.verify_password(
                password, account.password if account and is_active else None
            )
        if account is None or not password_matches or not await self._consume_second_factor(account, code):
            self._throttle.record_failure(name, address)
            log.warning("sign-in rejected", known=is_active)
            if account is not None:
                await self._database.write(lambda tx: self._write_journal(tx, "sign-in.refused", name))
            return None
        self._throttle.record_success(name, address)
        return await self._create_session(name, self._now())

    async def _admit(self, name: str, address: str) -> accounts.UserAccount | None:
        """Wait for the throttle, and return the account."""
        read = partial(accounts.by_name, name=name)
        if account := await self._database.read(read):
            self._note_credentials(account)
        await self._throttle.admit(name, address)
        return await self._database.read(read)  # it may have changed during the wait

    def _note_credentials(self, account: accounts.UserAccount) -> None:
        """End a lockout if the account has got a new password, or its second factor was reset."""
        self._throttle.note_credentials(account.name, (account.password, account.second_factor is None))

    async def blocked_names(self) -> set[str]:
        """Return the names that this process blocks for an address after wrong passwords."""
        if self._throttle.blocked_names():
            for account in await self._database.read(accounts.list_accounts):
                self._note_credentials(account)
        return self._throttle.blocked_names()

    async def sign_in_with_provider(self, provider_user: ProviderUser) -> str:
        """Sign in a user authenticated by the OpenID provider and return the token of a new session.

        The account's role is updated from the groups that the provider currently reports.

        Raises:
            Refused MM-OPENID-FACTOR: The role requires a second factor, but the provider did not verify one.
            Refused MM-OPENID-ROLE: None of the user's groups maps to a role, or the account is disabled.
            Refused MM-USER-CLINIC: The account is locked.
        """
        if provider_user.role in self._second_factor_roles and not provider_user.has_code:
            raise Refused(
                "MM-OPENID-FACTOR",
                _(
                    "your role requires a second factor, but the provider did not verify one: "
                    "contact an administrator"
                ),
            )
        name = await self._database.write(lambda tx: self._sync_provider_account(tx, provider_user))
        now = self._now()
        if provider_user.missing_claim:
            message = _(
                "you have no role in this console, because the provider did not return the claim `{claim}`: "
                "ask an administrator to check your groups, openid.role_claim and openid.scopes"
            )
            raise Refused("MM-OPENID-ROLE", message.format(claim=provider_user.missing_claim))
        if name is None:
            raise Refused(
                "MM-OPENID-ROLE",
                _("you are authenticated but have no role in this console: contact an administrator"),
            )
        return await self._create_session(name, now, by="openid")

    async def reauthenticate(
        self, user: SignedInUser, password: str, address: str = "", code: str = ""
    ) -> bool:
        """Reauthenticate a signed-in user and return whether the credentials are valid.

        Raises:
            Fatal MM-USER-LOCKED: There were too many failed attempts, as in `sign_in`.
        """
        account = await self._admit(user.name, address)
        async with self._hash_slots:
            password_matches = await passwords.verify_password(
                password, account.password if account else None
            )
        if account is None or not password_matches or not await self._consume_second_factor(account, code):
            self._throttle.record_failure(user.name, address)
            return False
        await self._database.write(lambda tx: accounts.mark_reauthenticated(tx, user.digest, self._now()))
        return True

    async def reauthenticate_with_provider(self, user: SignedInUser, provider_user: ProviderUser) -> bool:
        """Reauthenticate a signed-in user through the OpenID provider.

        Return False unless the provider authenticated the same user within the last `REAUTH_AFTER_SECONDS`
        seconds.
        """
        account = await self._database.read(lambda tx: accounts.by_subject(tx, provider_user.subject))
        authenticated_at = provider_user.proved_at
        if (
            account is None
            or account.name != user.name
            or authenticated_at is None
            or self._now() - authenticated_at > REAUTH_AFTER_SECONDS
        ):
            return False
        await self._database.write(
            lambda tx: accounts.mark_reauthenticated(tx, user.digest, authenticated_at)
        )
        return True

    def _sync_provider_account(self, tx: Transaction, provider_user: ProviderUser) -> str | None:
        """Return the account name of a provider's user, creating the account at the first sign-in.

        If the user has no role or the account is disabled, end the account's sessions and return None.
        """
        account = accounts.by_subject(tx, provider_user.subject)
        if account is None and provider_user.role is not None:
            account = provider_accounts.claim(tx, provider_user.name, provider_user.subject)
        if provider_user.role is None or (account is not None and account.disabled_at is not None):
            if account is not None:
                accounts.end_sessions(tx, account.name)
            return None
        if account is not None:
            if account.role != provider_user.role:
                accounts.set_role(tx, account, provider_user.role)
                self._write_journal(tx, "user.role", "openid", user=account.name, role=provider_user.role)
            return account.name
        name = provider_accounts.create(
            tx,
            provider_user.name,
            provider_user.role,
            subject=provider_user.subject,
            by="openid",
            at=self._now(),
        ).name
        self._write_journal(tx, "user.add", "openid", user=name, role=provider_user.role)
        return name

    async def _create_session(self, name: str, now: float, **details: str) -> str:
        """Create a session, delete expired sessions and return the new token.

        Raises:
            Refused MM-USER-CLINIC: The account is locked.
        """
        token = secrets.token_urlsafe(32)
        session = accounts.UserSession(
            digest=_digest(token),
            name=name,
            csrf=secrets.token_urlsafe(24),
            created_at=now,
            seen_at=now,
            proved_at=now,
        )

        def store_session(tx: Transaction) -> None:
            if (account := accounts.by_name(tx, name)) and account.is_locked:
                message = _(
                    "your account is locked, because only a clerk can be limited to one clinic: "
                    "ask an administrator to confirm all clinics or to make you a clerk"
                )
                raise Refused("MM-USER-CLINIC", message)
            accounts.delete_expired_sessions(tx, now - MAX_SESSION_SECONDS, now - IDLE_TIMEOUT_SECONDS)
            accounts.create_session(tx, session)
            self._write_journal(tx, "sign-in", name, **details)

        await self._database.write(store_session)
        return token

    async def authenticate(self, token: str, *, person: bool = True) -> SignedInUser | None:
        """Return the user of a session, or None if the session does not exist or has expired.

        Pass `person=False` for automatic requests from a page. They do not reset the idle timeout.
        """
        digest = _digest(token)
        now = self._now()
        row = await self._database.read(lambda tx: accounts.session(tx, digest))
        if row is None:
            return None
        session, account = row
        if now - session.created_at > MAX_SESSION_SECONDS or now - session.seen_at > IDLE_TIMEOUT_SECONDS:
            return None
        if person and now - session.seen_at > TOUCH_INTERVAL_SECONDS:
            await self._database.write(lambda tx: accounts.touch(tx, digest, now))
        fresh = session.proved_at is not None and now - session.proved_at <= REAUTH_AFTER_SECONDS
        return SignedInUser(
            name=account.name,
            role=Role(account.role),
            csrf=session.csrf,
            digest=digest,
            fresh=fresh,
            organization=account.organization,
            snils=self._cipher.decrypt("account", account.name, None, account.snils).decode()
            if account.snils
            else "",
            by_provider=account.subject is not None,
            has_code=account.second_factor is not None,
            needs_code=account.subject is None and account.role in self._second_factor_roles,
        )

    async def _consume_second_factor(self, account: accounts.UserAccount, code: str) -> bool:
        """Validate a second factor and mark it as used.

        `code` is a one-time code, a recovery code or a passkey's JSON response. Return True if it is valid or
        if the account has no second factor.
        """
        current = self._decrypt_factor(account)
        if current is None:
            return True
        if code.startswith("{"):
            passkeys = self.passkeys.verify_authentication(current.passkeys, code)
            factor = None if passkeys is None else msgspec.structs.replace(current, passkeys=passkeys)
        else:
            factor = current.after(code, self._now())
        if factor is None:
            return False
        encrypted = self._encrypt_factor(account.name, factor)
        return await self._database.write(lambda tx: accounts.use_second_factor(tx, account, encrypted))

    def _decrypt_factor(self, account: accounts.UserAccount | None) -> SecondFactor | None:
        if account is None or account.second_factor is None:
            return None
        plaintext = self._cipher.decrypt("account", account.name, None, account.second_factor)
        return msgspec.json.decode(plaintext, type=SecondFactor)

    def _encrypt_factor(self, name: str, factor: SecondFactor) -> bytes:
        return self._cipher.encrypt("account", name, None, msgspec.json.encode(factor))

    async def enable_totp(
        self, user: SignedInUser, secret: str, code: str, seen: str | None = None
    ) -> list[str]:
        """Enable one-time codes from `secret` for the account and end its other sessions.

        Returns:
            Single-use recovery codes, of which only digests are stored. None are issued if the account
            already has this secret.

        Raises:
            Fatal MM-USER-CODE: `code` was not generated from `secret`.
            Unconfirmed: `seen` does not cover what the new key replaces.
        """

        def enable(tx: Transaction) -> list[str]:
            current = self._locked_factor(tx, user)
            if current.secret == second_factor.parse_secret(secret):
                return []
            second_factor.authenticator_effect(current).check(seen)
            enrollment = second_factor.enroll_totp(secret, code, self._now())
            if enrollment is None:
                message = _("the code is invalid: enter the current code again, and check the phone's clock")
                raise Fatal("MM-USER-CODE", message)
            factor, recovery_codes = enrollment
            self._save_factor(
                tx, user, msgspec.structs.replace(factor, passkeys=current.passkeys), "user.code"
            )
            return recovery_codes

        return await self._database.write(enable)

    async def add_passkey(self, user: SignedInUser, response: str, name: str) -> list[str] | None:
        """Register a passkey that the browser created and end the account's other sessions.

        Returns:
            Recovery codes if this is the account's first second factor, otherwise an empty list. None if the
            account already has this passkey.

        Raises:
            Fatal MM-USER-PASSKEY: The browser's response does not contain a valid passkey.
        """
        passkey = self.passkeys.verify_registration(response, name)
        if passkey is None:
            raise Fatal("MM-USER-PASSKEY", _("the passkey was not added: try again"))

        def add(tx: Transaction) -> list[str] | None:
            current = self._locked_factor(tx, user)
            if any(other.id == passkey.id for other in current.passkeys):
                return None
            recovery_codes = list[str]()
            factor = msgspec.structs.replace(current, passkeys=(*current.passkeys, passkey))
            if current == SecondFactor():
                factor, recovery_codes = second_factor.with_recovery_codes(factor)
            self._save_factor(tx, user, factor, "user.passkey")
            return recovery_codes

        return await self._database.write(add)

    async def remove_passkey(self, user: SignedInUser, id_: str, seen: str | None = None) -> bool:
        """Remove a passkey and end the account's other sessions. Return False if it is already gone.

        Removing the last passkey disables the second factor, unless an authenticator app is configured.
        """

        def remove(tx: Transaction) -> bool:
            current = self._locked_factor(tx, user)
            effect = second_factor.passkey_removal_effect(current, id_)
            effect.check(seen)
            if effect.is_empty:
                return False
            remaining = tuple(passkey for passkey in current.passkeys if passkey.id != id_)
            factor = msgspec.structs.replace(current, passkeys=remaining)
            self._save_factor(
                tx, user, factor if remaining or current.secret else None, "user.forget-passkey"
            )
            return True

        return await self._database.write(remove)

    async def get_second_factor(self, user: SignedInUser) -> SecondFactor:
        """Return the user's second factor, or an empty one if none is configured."""
        account = await self._database.read(lambda tx: accounts.by_name(tx, user.name))
        return self._decrypt_factor(account) or SecondFactor()

    def _locked_factor(self, tx: Transaction, user: SignedInUser) -> SecondFactor:
        lock_exclusive(tx)  # a form may be submitted twice at the same time
        return self._decrypt_factor(accounts.by_name(tx, user.name)) or SecondFactor()

    def _save_factor(
        self, tx: Transaction, user: SignedInUser, factor: SecondFactor | None, action: str
    ) -> None:
        encrypted = None if factor is None else self._encrypt_factor(user.name, factor)
        accounts.set_second_factor(tx, user.name, encrypted)
        accounts.end_sessions(tx, user.name, but=user.digest)
        self._write_journal(tx, action, user.name)

    async def change_password(self, user: SignedInUser, password: str) -> str:
        """Change the user's password, end all existing sessions and return the token of a new session.

        Raises:
            Fatal MM-USER-PASSWORD: The password is too weak.
        """
        password_hash = await passwords.hash_password(await passwords.check_strength(password, user.name))

        def save(tx: Transaction) -> None:
            accounts.set_password(tx, user.name, password_hash)
            self._write_journal(tx, "user.passwd", user.name, user=user.name)

        await self._database.write(save)
        return await self._create_session(user.name, self._now())

    async def end_other_sessions(self, user: SignedInUser) -> None:
        """End all of the user's sessions except the current one."""
        await self._database.write(lambda tx: accounts.end_sessions(tx, user.name, but=user.digest))

    async def count_record_view(self, user: SignedInUser, record: str, *, by_program: bool) -> None:
        """Count a record view against the user's hourly limit.

        An API client that exceeds the limit is reported but not blocked, because it cannot give a reason.

        Raises:
            Fatal MM-WEB-READING: The user has exceeded the limit and must give a reason to continue.
        """
        if self._view_limiter.allows(user.name, record):
            return
        if self._view_limiter.should_alert(user.name):
            await self._database.write(lambda tx: self._write_journal(tx, "cards.many", user.name))
            if self._on_view_limit is not None:
                await self._on_view_limit()
        if by_program:
            return
        raise Fatal(
            "MM-WEB-READING",
            _("an unusual number of records was opened in the last hour: give a reason at /own/reading"),
        )

    async def record_view_reason(self, user: SignedInUser, reason: str) -> None:
        """Record the user's reason in the journal and lift the view limit for one hour."""
        masked_reason = mask_user_text(reason.strip()[:500])
        await self._database.write(
            lambda tx: self._write_journal(tx, "cards.reason", user.name, reason=masked_reason)
        )
        self._view_limiter.explain(user.name)

    async def sign_out(self, user: SignedInUser) -> None:
        def end(tx: Transaction) -> None:
            accounts.end_session(tx, user.digest)
            self._write_journal(tx, "sign-out", user.name)

        await self._database.write(end)

    def _write_journal(self, tx: Transaction, action: str, name: str, **details: str) -> None:
        journal.append(tx, self._writer, self._now(), {"act": action, "actor": name, **details}, [])


def _digest(token: str) -> bytes:
    return hashlib.sha256(token.encode()).digest()
