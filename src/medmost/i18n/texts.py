"""Translations for all pages, loaded from the Babel catalogs in `locale/`."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from medmost.i18n.catalog import load_catalog
from medmost.i18n.names import Lang

_FOLDER: Final = Path(__file__).parent / "locale"
TEXTS: Final = load_catalog(_FOLDER / "pages.po")


def stage_name(stage: str, lang: Lang) -> str:
    """Return the display name of a stage, including its share of patients."""
    name, _, share = stage.partition(":")
    return TEXTS[lang].get(f"stage_{name}", stage).format(share=share)
