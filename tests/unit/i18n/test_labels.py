"""Tests of labels and of the gettext functions in templates."""

from collections.abc import Iterator

import pytest

from medmost.domain.record import Side
from medmost.i18n.choices import CHOSEN_SIDE_LABELS
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang
from medmost.i18n.system_titles import set_system_titles
from medmost.translation import Message
from medmost.web.rendering import _environment, gettext_functions


@pytest.fixture
def default_titles() -> Iterator[None]:
    set_system_titles({})
    yield
    set_system_titles({})


def render(source: str, lang: Lang) -> str:
    return _environment().from_string(source).render(gettext_functions(Label.domain, lang), value="<i>")


def test_context_selects_the_translation() -> None:
    assert Label("done").text("ru") == "выполнено"
    assert Label("done", context="run state").text("ru") == "завершено"
    assert Label("done", context="run state").text("en") == "done"
    assert render('{{ _("done") }} {{ pgettext("run state", "done") }}', "ru") == "выполнено завершено"


@pytest.mark.usefixtures("default_titles")
def test_choices_follow_a_change_of_system_titles() -> None:
    assert "EMIAS" in CHOSEN_SIDE_LABELS["en"]["emias"]
    set_system_titles({Side.EMIAS: Message("Сервер FHIR", "FHIR server")})
    assert "FHIR server" in CHOSEN_SIDE_LABELS["en"]["emias"]


@pytest.mark.usefixtures("default_titles")
@pytest.mark.parametrize("lang", ["ru", "en"])
def test_templates_escape_translations_and_their_values(lang: Lang) -> None:
    set_system_titles({Side.EMIAS: Message("<b>", "<b>")})
    assert render('{{ _("EMIAS") }}', lang) == "&lt;b&gt;"
    assert render('{{ _("queued: {count}").format(count=value) }}', lang).endswith(": &lt;i&gt;")
