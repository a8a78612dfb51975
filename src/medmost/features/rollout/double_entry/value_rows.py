"""The table of a comparison's values, which the console and the terminal share."""

from medmost.domain.rollout.double_entry import RECORD
from medmost.features.rollout.double_entry.schemas import Entry
from medmost.i18n.formatting import format_value
from medmost.i18n.labels import Label
from medmost.i18n.names import Lang


def value_rows(entry: Entry, lang: Lang) -> list[tuple[str, str, str]]:
    """Return rows of (field, medmost's value, the user's value)."""
    if entry.fields == [RECORD]:
        title = entry.titles[RECORD][lang]
        present = Label("the same record").text(lang)
        missing = Label("no record").text(lang)
        return [(title, missing, present) if entry.operation == "delete" else (title, present, missing)]
    planned = entry.would_write or {}
    entered = entry.entered or {}
    return [
        (
            entry.titles.get(name, {}).get(lang, name),
            format_value(planned.get(name), entry.codes.get(name, {}), lang),
            format_value(entered.get(name), entry.codes.get(name, {}), lang),
        )
        for name in entry.fields or planned  # a shadow sample has no differing fields
    ]
