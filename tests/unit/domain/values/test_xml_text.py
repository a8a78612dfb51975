"""Text is made safe for XML without joining words."""

from medmost.domain.values.xml_text import xml_safe


def test_forbidden_characters_become_spaces() -> None:
    assert xml_safe("первая\x0bвторая\x00\ufffe") == "первая вторая  "


def test_permitted_characters_are_unchanged() -> None:
    text = "a\tb\r\n<ё> \U0001f489"
    assert xml_safe(text) == text
