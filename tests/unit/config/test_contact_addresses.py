"""Mail, Telegram and phone of somebody who gets notices are read as people write them, or explained."""

from __future__ import annotations

import pytest

from medmost.domain.values.contacts import ADDRESS_PARSERS, ContactMethod, InvalidAddress


@pytest.mark.parametrize(
    ("way", "text", "read"),
    [
        ("mail", "anna.b+night@example.ru", "anna.b+night@example.ru"),
        ("telegram", "123456789", "123456789"),
        ("telegram", "-1001234567890", "-1001234567890"),
        ("telegram", "@duty_channel", "@duty_channel"),
        ("telegram", "https://t.me/duty_channel", "@duty_channel"),
        ("phone", "+7 916 123-45-67", "+79161234567"),
        ("phone", "8 (916) 123-45-67", "+79161234567"),
        ("phone", "916 123 45 67", "+79161234567"),
        ("phone", "+375 29 123-45-67", "+375291234567"),
    ],
)
def test_addresses_are_read_as_people_write_them(way: ContactMethod, text: str, read: str) -> None:
    assert ADDRESS_PARSERS[way](text) == read


@pytest.mark.parametrize(
    ("way", "text", "ru", "en"),
    [
        ("mail", "anna.example.ru", "нет знака @", "no @"),
        ("mail", "@example.ru", "нет знака @", "no @"),
        ("mail", "anna@example", "домен целиком", "full domain"),
        ("mail", "anna@", "домен целиком", "full domain"),
        ("mail", "аnna@example.ru", "«а» здесь не латинская", "not a Latin letter"),
        ("mail", "anna@example.ru, boris@example.ru", "один адрес", "one address"),
        ("mail", "anna@exam_ple.ru", "не бывает", "invalid email address"),
        ("mail", "anna@example.ru?to=boris@example.ru", "не бывает", "invalid email address"),
        ("telegram", "+7 916 123-45-67", "номер телефона", "phone number"),
        ("telegram", "Анна", "номер чата", "chat ID"),
        ("phone", "916 123", "6 цифр", "6 digits"),
        ("phone", "+7 916 123-45-678", "12 цифр", "12 digits"),
        ("phone", "звоните Анне", "только цифры", "digits only"),
    ],
)
def test_what_is_wrong_is_said_in_words(way: ContactMethod, text: str, ru: str, en: str) -> None:
    with pytest.raises(InvalidAddress) as wrong:
        ADDRESS_PARSERS[way](text)
    assert (ru in wrong.value.ru, en in wrong.value.en) == (True, True), (wrong.value.ru, wrong.value.en)
