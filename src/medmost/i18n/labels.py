"""Lazily translated texts for pages, tables and notifications.

Like Django's `gettext_lazy`, a label is marked where it is defined and translated when it is displayed::

    STATE_LABELS = Choices({"done": Label("done"), "failed": Label("failed", context="run state")})

    Label("Safety stop").text(lang)
    STATE_LABELS[lang]["done"]

The configured titles of the systems replace their default names in every label.
"""

from collections.abc import Mapping
from typing import ClassVar

from medmost.i18n.names import Lang
from medmost.i18n.system_titles import TitledTexts, apply_system_titles
from medmost.translation import Domain


def _lookup(domain: Domain, lang: Lang, message: str, context: str | None) -> str:
    translations = domain.translations(lang)
    return translations.pgettext(context, message) if context else translations.gettext(message)


def translate_label(domain: Domain, lang: Lang, message: str, context: str | None = None) -> str:
    """Translate an English text, and substitute the titles of the systems."""
    return apply_system_titles(_lookup(domain, lang, message, context))


class Label:
    """An English text of the console. `context` distinguishes texts that differ only in Russian."""

    domain: ClassVar[Domain] = Domain("pages")

    def __init__(self, message: str, *, context: str | None = None) -> None:
        self.message = message
        self.context = context

    def text(self, lang: Lang) -> str:
        """Return the text in the given language."""
        return translate_label(self.domain, lang, self.message, self.context)


class CitizenLabel(Label):
    """An English text of the citizen's pages."""

    domain = Domain("citizen")


class NotificationText(Label):
    """An English text of a notification."""

    domain = Domain("notices")


class MessageLabel(Label):
    """A label with the text of a message, for a table that the domain defines."""

    domain = Domain("messages")


class Choices:
    """The labels for a set of codes. Index it with a language to get a mapping from code to text."""

    def __init__(self, labels: Mapping[str, Label]) -> None:
        self._labels = labels
        self._texts: dict[Lang, Mapping[str, str]] = {}

    def __getitem__(self, lang: Lang) -> Mapping[str, str]:
        if lang not in self._texts:
            self._texts[lang] = TitledTexts(
                {
                    code: _lookup(label.domain, lang, label.message, label.context)
                    for code, label in self._labels.items()
                }
            )
        return self._texts[lang]
