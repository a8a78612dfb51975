"""Every word of the pages, from the Babel catalogues in `locale/`."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from medmost.i18n.catalog import catalogue
from medmost.i18n.names import Lang

_FOLDER: Final = Path(__file__).parent / "locale"
TEXTS: Final = catalogue(_FOLDER / "pages.po")
CITIZEN: Final = catalogue(_FOLDER / "citizen.po")


def stage_name(stage: str, lang: Lang) -> str:
    """Returns a stage, with its share of patients, as people call it."""
    name, _, share = stage.partition(":")
    return TEXTS[lang].get(f"stage_{name}", stage).format(share=share)
