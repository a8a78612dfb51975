"""Reads the mail, the Telegram chat and the phone of somebody, as people type them. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Final, Literal

Way = Literal["mail", "telegram", "phone"]
WAYS: Final[tuple[Way, ...]] = ("mail", "telegram", "phone")
_MAIL: Final = re.compile(r"[\w.!#$%&'*+/=?^`{|}~-]+@[A-Za-z0-9-]+(\.[A-Za-z0-9-]+)+", re.ASCII)
_CHAT: Final = re.compile(r"-?[0-9]{1,20}")
_CHANNEL: Final = re.compile(r"@[A-Za-z][A-Za-z0-9_]{3,}")
_PHONE: Final = re.compile(r"\+?[0-9() .\-\u2010-\u2013\u00a0]+")
_RUSSIAN: Final = 11
"""Digits of a Russian number with its country."""
_LONGEST: Final = 15


class WrongAddress(ValueError):
    """What is wrong with an address that somebody has typed, in Russian and in English."""

    def __init__(self, ru: str, en: str) -> None:
        super().__init__(en)
        self.ru, self.en = ru, en


def read_mail(text: str) -> str:
    """Returns an address of mail. Raises WrongAddress."""
    if any(sign.isspace() or sign in ",;" for sign in text):
        raise WrongAddress(
            "здесь помещается один адрес, без пробелов и запятых: anna@example.ru",
            "there is room for one address, without spaces and commas: anna@example.ru",
        )
    name, at, domain = text.rpartition("@")
    if not at or not name:
        raise WrongAddress(
            "нет знака @ между именем и доменом: anna@example.ru",
            "there is no @ between the name and the domain: anna@example.ru",
        )
    if strange := next((sign for sign in text if not sign.isascii()), ""):
        raise WrongAddress(
            f"«{strange}» здесь не латинская буква: наберите адрес латиницей",
            f"`{strange}` is no Latin letter: type the address in Latin letters",
        )
    if "." not in domain.strip("."):
        raise WrongAddress(
            f"после @ нужен домен целиком, например {domain or 'example'}.ru",
            f"the whole domain is needed after the @, such as {domain or 'example'}.ru",
        )
    if not _MAIL.fullmatch(text):
        raise WrongAddress(
            "такого адреса почты не бывает; он пишется как anna@example.ru",
            "no address of mail looks like that; it is written as anna@example.ru",
        )
    return text


def read_telegram(text: str) -> str:
    """Returns the number of a chat, or the name of a channel. Raises WrongAddress."""
    name = re.sub(r"^(https?://)?t\.me/", "@", text)
    if _CHAT.fullmatch(name) or _CHANNEL.fullmatch(name):
        return name
    if _PHONE.fullmatch(text):
        raise WrongAddress(
            "это номер телефона, а нужен номер чата: его называет бот @userinfobot",
            "that is a phone number; the number of the chat is needed, which the bot @userinfobot tells",
        )
    raise WrongAddress(
        "нужен номер чата, например 123456789, или имя канала: @duty_channel",
        "the number of a chat is needed, such as 123456789, or the name of a channel: @duty_channel",
    )


def read_phone(text: str) -> str:
    """Returns a phone number with its country, such as +79161234567. Raises WrongAddress."""
    if not _PHONE.fullmatch(text):
        raise WrongAddress(
            "в номере бывают только цифры: +7 916 123-45-67",
            "a number has digits only: +7 916 123-45-67",
        )
    digits = "".join(sign for sign in text if sign.isdigit())
    if not text.startswith("+"):
        if len(digits) == _RUSSIAN - 1:
            digits = f"7{digits}"
        elif len(digits) == _RUSSIAN and digits[0] == "8":
            digits = f"7{digits[1:]}"
    if len(digits) != _RUSSIAN if digits.startswith("7") else not _RUSSIAN <= len(digits) <= _LONGEST:
        raise WrongAddress(
            f"в номере {len(digits)} цифр, а с кодом страны нужно {_RUSSIAN}: +7 916 123-45-67",
            f"the number has {len(digits)} digits; with the code of its country there are {_RUSSIAN}: "
            "+7 916 123-45-67",
        )
    return f"+{digits}"


READ: Final[Mapping[Way, Callable[[str], str]]] = {
    "mail": read_mail,
    "telegram": read_telegram,
    "phone": read_phone,
}
