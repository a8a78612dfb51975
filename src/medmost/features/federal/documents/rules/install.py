"""Put the ministry's package for the draft edition, and a copy of its template, into the configuration."""

import shutil
from pathlib import Path
from typing import Final

from medmost.domain.errors import Fatal
from medmost.features.federal.documents.cda.editions import (
    BUILTIN_EDITIONS_DIR,
    DRAFT_EDITION,
    Edition,
    load_editions,
)
from medmost.features.federal.documents.dictionaries.archives import unpacked
from medmost.features.federal.documents.rules.package import Package, UnusablePackage
from medmost.files.access import reason
from medmost.translation import Message, verbatim

_EDITED_FILES: Final = ("edition.yaml", "document.xml", "header.xml")


def draft_edition(config: Path) -> Edition:
    """Return the draft with the templates that the configuration has now."""
    return load_editions(config / "documents")[DRAFT_EDITION]


def install_package(archive: Path, config: Path) -> None:
    """Unpack an archive into `rules/`. Raise Fatal MM-CLI-FILE, and change nothing, if it is unusable."""
    target = config / "rules" / DRAFT_EDITION
    staged = target.with_name(f".{DRAFT_EDITION}")
    # The draft's `template_id` is a guess, so only a replacement must agree with it.
    template_id = draft_edition(config).template_id if target.exists() else ""
    try:
        shutil.rmtree(staged, ignore_errors=True)
        with unpacked(archive, lambda _: True) as (folder, files):
            Package(folder, template_id)
            for file in files:
                copy = staged / file.relative_to(folder)
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(file, copy)
        shutil.rmtree(target, ignore_errors=True)
        staged.rename(target)
    except UnusablePackage as error:
        message = verbatim("{file}: {reason}").format(file=archive, reason=error.reason)
        raise Fatal("MM-CLI-FILE", message) from None
    except Fatal as error:
        raise Fatal("MM-CLI-FILE", Message.of(error)) from None
    except OSError as error:
        raise Fatal("MM-CLI-FILE", reason(target, error)) from None


def editable_path(edition: Edition, name: str, config: Path) -> Path:
    """Return the file in which a template is edited. `copy_template` creates it if it is built in."""
    path = edition.files.paths[name]
    return config / "documents" / DRAFT_EDITION / name if path.is_relative_to(BUILTIN_EDITIONS_DIR) else path


def copy_template(config: Path) -> None:
    """Copy the draft's built-in files into the configuration. Raise Fatal MM-CLI-FILE if that fails."""
    edition = draft_edition(config)
    for name in _EDITED_FILES:
        if not (copy := editable_path(edition, name, config)).exists():
            try:
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(edition.files.paths[name], copy)
            except OSError as error:
                raise Fatal("MM-CLI-FILE", reason(copy, error)) from None
