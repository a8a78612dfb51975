"""Tests for parsing the email addresses, Telegram chats and phone numbers of notification recipients."""

import pytest

from medmost.domain.values.contacts import ADDRESS_PARSERS, ContactMethod, InvalidAddress


@pytest.mark.parametrize(
    ("method", "text", "read"),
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
def test_common_address_formats_are_parsed(method: ContactMethod, text: str, read: str) -> None:
    assert ADDRESS_PARSERS[method](text) == read


@pytest.mark.parametrize(
    ("method", "text", "ru", "en"),
    [
        ("mail", "anna.example.ru", "нет знака @", "no @"),
        ("mail", "@example.ru", "нет знака @", "no @"),
        ("mail", "anna@example", "домен целиком", "full domain"),
        ("mail", "anna@", "домен целиком", "full domain"),
        ("mail", "аnna@example.ru", "«а» здесь не латинская", "not a Latin letter"),
        ("mail", "anna@example.ru, boris@example.ru", "один адрес", "one address"),
        ("mail", "anna@exam_ple.ru", "недопустимый адрес почты", "invalid email address"),
        ("mail", "anna@example.ru?to=boris@example.ru", "недопустимый адрес почты", "invalid email address"),
        ("telegram", "+7 916 123-45-67", "номер телефона", "phone number"),
        ("telegram", "Анна", "номер чата", "chat ID"),
        ("phone", "916 123", "6 цифр", "6 digits"),
        ("phone", "+7 916 123-45-678", "12 цифр", "12 digits"),
        ("phone", "звоните Анне", "только цифры", "digits only"),
    ],
)
def test_invalid_address_error_explains_the_problem(
    method: ContactMethod, text: str, ru: str, en: str
) -> None:
    with pytest.raises(InvalidAddress) as caught:
        ADDRESS_PARSERS[method](text)
    assert (ru in caught.value.ru, en in caught.value.en) == (True, True), (caught.value.ru, caught.value.en)
