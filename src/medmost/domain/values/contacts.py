"""Parse and validate email addresses, Telegram chats and phone numbers entered by users."""

import re
from collections.abc import Callable, Mapping
from typing import Final, Literal

from medmost.translation import Message
from medmost.translation import gettext as _

ContactMethod = Literal["mail", "telegram", "phone"]
CONTACT_METHODS: Final[tuple[ContactMethod, ...]] = ("mail", "telegram", "phone")
_MAIL: Final = re.compile(r"[\w.!#$%&'*+/=?^`{|}~-]+@[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)+", re.ASCII)
_CHAT: Final = re.compile(r"-?[0-9]{1,20}")
_CHANNEL: Final = re.compile(r"@[A-Za-z][A-Za-z0-9_]{3,}")
_PHONE: Final = re.compile(r"\+?[0-9() .\-\u2010-\u2013\u00a0]+")
_RU_DIGITS: Final = 11
"""Number of digits in a Russian phone number, including the country code."""
_MAX_DIGITS: Final = 15


class InvalidAddress(ValueError):
    """A validation error for an address, with a message in Russian and in English."""

    def __init__(self, message: Message) -> None:
        super().__init__(message.en)
        self.ru, self.en = message


def parse_email(text: str) -> str:
    """Validate and return an email address. Raise `InvalidAddress` if it is invalid."""
    if any(char.isspace() or char in ",;" for char in text):
        raise InvalidAddress(_("enter one address, without spaces or commas: anna@example.ru"))
    name, at, domain = text.rpartition("@")
    if not at or not name:
        raise InvalidAddress(_("there is no @ between the name and the domain: anna@example.ru"))
    if non_ascii := next((char for char in text if not char.isascii()), ""):
        raise InvalidAddress(_(t"`{non_ascii}` is not a Latin letter; enter the address in Latin letters"))
    if "." not in domain.strip("."):
        raise InvalidAddress(
            _("enter the full domain after the @, such as {domain}.ru").format(domain=domain or "example")
        )
    if not _MAIL.fullmatch(text):
        raise InvalidAddress(_("invalid email address; use the format anna@example.ru"))
    return text


def parse_telegram(text: str) -> str:
    """Return a Telegram chat ID or channel name. Raise `InvalidAddress` if the text is neither."""
    name = re.sub(r"^(https?://)?t\.me/", "@", text)
    if _CHAT.fullmatch(name) or _CHANNEL.fullmatch(name):
        return name
    if _PHONE.fullmatch(text):
        raise InvalidAddress(
            _("this is a phone number; enter the chat ID, which you can get from @userinfobot")
        )
    raise InvalidAddress(_("enter a chat ID, such as 123456789, or a channel name, such as @duty_channel"))


def parse_phone(text: str) -> str:
    """Return a phone number in the form +79161234567. Raise `InvalidAddress` if it is invalid."""
    if not _PHONE.fullmatch(text):
        raise InvalidAddress(_("a phone number must contain digits only: +7 916 123-45-67"))
    digits = "".join(char for char in text if char.isdigit())
    if not text.startswith("+"):
        if len(digits) == _RU_DIGITS - 1:
            digits = f"7{digits}"
        elif len(digits) == _RU_DIGITS and digits[0] == "8":
            digits = f"7{digits[1:]}"
    if len(digits) != _RU_DIGITS if digits.startswith("7") else not _RU_DIGITS <= len(digits) <= _MAX_DIGITS:
        raise InvalidAddress(
            _(
                t"the number has {len(digits)} digits; expected {_RU_DIGITS} including the country code: +7 "
                t"916 123-45-67"
            )
        )
    return f"+{digits}"


ADDRESS_PARSERS: Final[Mapping[ContactMethod, Callable[[str], str]]] = {
    "mail": parse_email,
    "telegram": parse_telegram,
    "phone": parse_phone,
}
