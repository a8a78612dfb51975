"""Sign-in: who comes in, and for how long."""

from __future__ import annotations

import asyncio
import hashlib
import re
import secrets
from collections.abc import Awaitable, Callable, Collection, Iterator
from typing import Final

import msgspec
import structlog

from medmost.auth import passwords, second_factor
from medmost.auth import store as accounts
from medmost.auth.oidc import ProviderUser
from medmost.auth.passkeys import Passkeys
from medmost.auth.roles import Role, SignedInUser
from medmost.auth.second_factor import SecondFactor
from medmost.auth.throttle import Guesses
from medmost.auth.view_limits import Readings
from medmost.crypto.cipher import Cipher
from medmost.domain.errors import Fatal, Refused
from medmost.logging import mask
from medmost.store.database import Database
from medmost.store.history import journal
from medmost.store.transaction import Transaction

log = structlog.get_logger("medmost.console")
IDLE: Final = 30 * 60.0
"""Seconds without a request after which a session ends; a page that refreshes itself does not count."""
ABSOLUTE: Final = 10 * 3600.0
"""Seconds after which it ends whatever happens: a shift."""
TOUCHED: Final = 60.0  # the time of the last request is kept to the minute
FRESH: Final = 10 * 60.0
"""Seconds after which a grave act (many records, users, stages) asks again who somebody is."""
MOST_NAMES: Final = 10_000
MOST_AT_ONCE: Final = 4
"""Passwords compared at the same time: each takes 19 MiB and a core."""


class Auth:
    """Accounts and sessions in the state database.

    `secure`: the console is reached by https. `address`: where people open it. `with_code`: roles that need a
    second factor. `most_cards`: see `Readings`; `alarm` is called when somebody goes beyond it.
    """

    def __init__(
        self, database: Database, now: Callable[[], float], writer: str = "main", *, secure: bool,
        cipher: Cipher,
        address: str = "",
        with_code: Collection[str] = (),
        most_cards: int = 0,
        alarm: Callable[[], Awaitable[object]] | None = None,
    ) -> None:  # fmt: skip
        self._database, self._now, self._writer = database, now, writer
        self._cipher, self._with_code = cipher, frozenset(with_code)
        self._readings, self._alarm = Readings(most_cards, now), alarm
        self.secure = secure
        self.passkeys = Passkeys(cipher, now, address)
        self._guesses = Guesses(now)
        self._room = asyncio.Semaphore(MOST_AT_ONCE)

    @property
    def cookie(self) -> str:
        """A browser takes the `__Host-` name by https only; by plain http on loopback it is a plain one."""
        return "__Host-medmost" if self.secure else "medmost"

    async def sign_in(self, name: str, password: str, address: str = "", code: str = "") -> str | None:
        """A new session's cookie; None where name, password and, if the account has one, `code` do not fit.

        Raises:
            Fatal MM-USER-LOCKED: too many wrong passwords for this name from this address in a quarter of an
            hour.
        """
        await self._guesses.admit(name, address)
        account = await self._database.read(lambda tx: accounts.by_name(tx, name))
        known = account is not None and account.disabled_at is None
        async with self._room:
            fits = await passwords.verify_password(password, account.password if account and known else None)
        if account is None or not fits or not await self._takes(account, code):
            self._guesses.wrong(name, address)
            log.warning("a sign-in is refused", known=known)
            if account is not None:
                await self._database.write(lambda tx: self._note(tx, "sign-in.refused", name))
            return None
        self._guesses.right(name, address)
        return await self._enter(name, self._now())

    async def welcome(self, stranger: ProviderUser) -> str:
        """A new session's cookie for somebody an OpenID provider has let in, with the role it tells of now.

        Raises:
            Refused MM-OPENID-FACTOR: the role needs a second factor, and the provider has asked for none.
            Refused MM-OPENID-ROLE: none of the person's groups gives a role here, or an administrator has
            shut it out.
        """
        if stranger.role in self._with_code and not stranger.has_code:
            raise Refused(
                "MM-OPENID-FACTOR",
                "ваша роль требует второго фактора, а поставщик входа его не спросил: "
                "обратитесь к администратору",
                "your role needs a second factor, which the provider did not ask for: ask an administrator",
            )
        name, now = await self._database.write(lambda tx: self._known(tx, stranger)), self._now()
        if name is None:
            raise Refused(
                "MM-OPENID-ROLE",
                "вас узнали, но роли в этом пульте у вас нет: обратитесь к администратору",
                "you are known, but have no role at this console: ask an administrator",
            )
        return await self._enter(name, now, by="openid")

    async def prove(self, signed: SignedInUser, password: str, address: str = "", code: str = "") -> bool:
        """The person of a session shows again who it is. Raises Fatal MM-USER-LOCKED as `sign_in` does."""
        await self._guesses.admit(signed.name, address)
        account = await self._database.read(lambda tx: accounts.by_name(tx, signed.name))
        async with self._room:
            fits = await passwords.verify_password(password, account.password if account else None)
        if account is None or not fits or not await self._takes(account, code):
            self._guesses.wrong(signed.name, address)
            return False
        await self._database.write(lambda tx: accounts.prove(tx, signed.digest, self._now()))
        return True

    async def proved(self, signed: SignedInUser, stranger: ProviderUser) -> bool:
        """The same through the provider, which must have asked just now, and the same person."""
        account = await self._database.read(lambda tx: accounts.by_subject(tx, stranger.subject))
        at = stranger.proved_at
        if account is None or account.name != signed.name or at is None or self._now() - at > FRESH:
            return False
        await self._database.write(lambda tx: accounts.prove(tx, signed.digest, at))
        return True

    def _known(self, tx: Transaction, stranger: ProviderUser) -> str | None:
        """The account of this person, made at the first sign-in; None without a role, or where it is shut."""
        account = accounts.by_subject(tx, stranger.subject)
        if stranger.role is None or (account is not None and account.disabled_at is not None):
            if account is not None:
                accounts.end_sessions(tx, account.name)
            return None
        if account is not None:
            if account.role != stranger.role:
                accounts.set_role(tx, account.name, stranger.role)
                self._note(tx, "user.role", "openid", user=account.name, role=stranger.role)
            return account.name
        made = (
            accounts.Account(
                name=name, role=stranger.role, password="", created_at=self._now(), created_by="openid",
                subject=stranger.subject,
            )
            for name in _names(stranger.name)
        )  # fmt: skip
        name = next(one.name for one in made if accounts.add(tx, one))
        self._note(tx, "user.add", "openid", user=name, role=stranger.role)
        return name

    async def _enter(self, name: str, now: float, **told: str) -> str:
        token = secrets.token_urlsafe(32)
        session = accounts.Session(
            digest=_digest(token),
            name=name,
            csrf=secrets.token_urlsafe(24),
            created_at=now,
            seen_at=now,
            proved_at=now,
        )

        def begin(tx: Transaction) -> None:
            accounts.forget_sessions(tx, now - ABSOLUTE, now - IDLE)
            accounts.begin_session(tx, session)
            self._note(tx, "sign-in", name, **told)

        await self._database.write(begin)
        return token

    async def who(self, token: str, *, person: bool = True) -> SignedInUser | None:
        """Whose session this is. `person` False: the page asks by itself, which keeps no session alive."""
        digest, now = _digest(token), self._now()
        found = await self._database.read(lambda tx: accounts.session(tx, digest))
        if found is None:
            return None
        session, account = found
        if now - session.created_at > ABSOLUTE or now - session.seen_at > IDLE:
            return None
        if person and now - session.seen_at > TOUCHED:
            await self._database.write(lambda tx: accounts.touch(tx, digest, now))
        fresh = session.proved_at is not None and now - session.proved_at <= FRESH
        return SignedInUser(
            name=account.name, role=Role(account.role), csrf=session.csrf, digest=digest,
            fresh=fresh, organization=account.organization, by_provider=account.subject is not None,
            has_code=account.second_factor is not None,
            needs_code=account.subject is None and account.role in self._with_code,
        )  # fmt: skip

    async def _takes(self, account: accounts.Account, code: str) -> bool:
        """Whether `code` fits, which uses it up. An account without a second factor asks for none.

        What a passkey answers is JSON.
        """
        present = self._opened(account)
        if present is None:
            return True
        if code.startswith("{"):
            passkeys = self.passkeys.after(present.passkeys, code)
            factor = None if passkeys is None else msgspec.structs.replace(present, passkeys=passkeys)
        else:
            factor = present.after(code, self._now())
        if factor is None:
            return False
        kept = self._sealed(account.name, factor)
        return await self._database.write(lambda tx: accounts.use_second_factor(tx, account, kept))

    def _opened(self, account: accounts.Account | None) -> SecondFactor | None:
        if account is None or account.second_factor is None:
            return None
        opened = self._cipher.open("account", account.name, None, account.second_factor)
        return msgspec.json.decode(opened, type=SecondFactor)

    def _sealed(self, name: str, factor: SecondFactor) -> bytes:
        return self._cipher.seal("account", name, None, msgspec.json.encode(factor))

    async def ask_for_codes(self, signed: SignedInUser, secret: str, code: str) -> list[str]:
        """Has the account ask for codes of `secret` from now on, and ends its other sessions.

        Returns:
            Codes on paper, each good once. They are kept as digests only.

        Raises:
            Fatal MM-USER-CODE: `code` is not of this secret.
        """
        begun = second_factor.begin(secret, code, self._now())
        if begun is None:
            raise Fatal(
                "MM-USER-CODE",
                "Код не подошёл: введите ключ в приложение снова и сверьте часы телефона",
                "the code does not fit: type the key into the application again, "
                "and look at the phone's clock",
            )
        factor, spare = begun
        present = await self.factor_of(signed)
        factor = msgspec.structs.replace(factor, passkeys=present.passkeys)
        await self._keep_factor(signed, factor, "user.code")
        return spare

    async def add_passkey(self, signed: SignedInUser, answer: str, name: str) -> list[str]:
        """Lets the account sign in with a passkey that the browser has made, and ends its other sessions.

        Returns:
            Codes on paper where the account had no second factor yet.

        Raises:
            Fatal MM-USER-PASSKEY: the browser's answer is of no new key.
        """
        present, spare = await self.factor_of(signed), list[str]()
        made = self.passkeys.new(answer, name)
        if made is None:
            raise Fatal(
                "MM-USER-PASSKEY",
                "Ключ доступа не добавлен: попробуйте ещё раз",
                "the passkey was not added: try again",
            )
        factor = msgspec.structs.replace(present, passkeys=(*present.passkeys, made))
        if present == SecondFactor():
            factor, spare = second_factor.with_spare(factor)
        await self._keep_factor(signed, factor, "user.passkey")
        return spare

    async def remove_passkey(self, signed: SignedInUser, place: int) -> None:
        """Takes a passkey off.

        With the last one the second factor ends, unless an application shows codes.
        """
        present = await self.factor_of(signed)
        left = tuple(one for number, one in enumerate(present.passkeys) if number != place)
        factor = msgspec.structs.replace(present, passkeys=left) if left or present.secret else None
        await self._keep_factor(signed, factor, "user.forget-passkey")

    async def factor_of(self, signed: SignedInUser) -> SecondFactor:
        """Returns the person's second factor, an empty one where there is none."""
        account = await self._database.read(lambda tx: accounts.by_name(tx, signed.name))
        return self._opened(account) or SecondFactor()

    async def _keep_factor(self, signed: SignedInUser, factor: SecondFactor | None, act: str) -> None:
        sealed = None if factor is None else self._sealed(signed.name, factor)

        def keep(tx: Transaction) -> None:
            accounts.set_second_factor(tx, signed.name, sealed)
            accounts.end_sessions(tx, signed.name, but=signed.digest)
            self._note(tx, act, signed.name)

        await self._database.write(keep)

    async def change_password(self, signed: SignedInUser, password: str) -> str:
        """Gives the person another password and a new session, whose cookie it returns; all former ones end.

        Raises Fatal MM-USER-PASSWORD for a weak one.
        """
        kept = await passwords.hashed(await passwords.check_strength(password, signed.name))

        def keep(tx: Transaction) -> None:
            accounts.set_password(tx, signed.name, kept)
            self._note(tx, "user.passwd", signed.name, user=signed.name)

        await self._database.write(keep)
        return await self._enter(signed.name, self._now())

    async def end_others(self, signed: SignedInUser) -> None:
        """Ends all sessions of this person but the present one."""
        await self._database.write(lambda tx: accounts.end_sessions(tx, signed.name, but=signed.digest))

    async def open_card(self, signed: SignedInUser, record: str, *, by_program: bool) -> None:
        """Counts a record that is opened. A program is not stopped, since nobody sits there to answer.

        Raises:
            Fatal MM-WEB-READING: there were so many within the hour that a reason is wanted first.
        """
        if self._readings.allows(signed.name, record):
            return
        if self._readings.is_news(signed.name):
            await self._database.write(lambda tx: self._note(tx, "cards.many", signed.name))
            if self._alarm is not None:
                await self._alarm()
        if by_program:
            return
        raise Fatal(
            "MM-WEB-READING",
            "За час открыто необычно много записей: назовите причину на странице /own/reading",
            "unusually many records were opened within the hour: give a reason at /own/reading",
        )

    async def explain_reading(self, signed: SignedInUser, reason: str) -> None:
        """Lets the person open records for another hour; the reason stands in the journal."""
        why = mask(reason.strip()[:500])
        await self._database.write(lambda tx: self._note(tx, "cards.reason", signed.name, reason=why))
        self._readings.explain(signed.name)

    async def sign_out(self, signed: SignedInUser) -> None:
        def end(tx: Transaction) -> None:
            accounts.end_session(tx, signed.digest)
            self._note(tx, "sign-out", signed.name)

        await self._database.write(end)

    def _note(self, tx: Transaction, act: str, name: str, **told: str) -> None:
        journal.append(tx, self._writer, self._now(), {"act": act, "actor": name, **told}, [])


def _names(wish: str) -> Iterator[str]:
    """A name as accounts have them, and others like it where somebody has it already."""
    plain = (
        re.sub(r"[^a-z0-9._-]+", "-", wish.lower().partition("@")[0]).strip("-._0123456789")[:24] or "person"
    )
    yield plain
    yield from (f"{plain}.{number}" for number in range(2, MOST_NAMES))


def _digest(token: str) -> bytes:
    return hashlib.sha256(token.encode()).digest()
