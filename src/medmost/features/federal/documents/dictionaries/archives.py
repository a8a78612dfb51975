"""Unpack the ZIP archives in which the registry's site offers its dictionaries."""

import lzma
import zipfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path, PurePosixPath
from tempfile import TemporaryDirectory

from medmost.domain.errors import Fatal
from medmost.domain.limits import MAX_ARCHIVE_FILES, MAX_TABLE_BYTES, MB, megabytes
from medmost.files.access import reason
from medmost.translation import Message, verbatim
from medmost.translation import gettext as _


def file_error(file: Path, message: Message) -> Fatal:
    """Return the error for a file that is not a usable dictionary."""
    return Fatal("MM-DICT-FILE", verbatim("{file}: {reason}").format(file=file, reason=message))


@contextmanager
def unpacked(archive: Path, is_needed: Callable[[Path], bool]) -> Iterator[tuple[Path, list[Path]]]:
    """Yield a temporary directory and the needed files in it. An error about a file names the archive.

    Raises:
        Fatal MM-DICT-FILE: The archive is damaged, encrypted or too large.
    """
    with TemporaryDirectory(prefix="medmost-dictionaries-") as folder:
        try:
            with zipfile.ZipFile(archive, metadata_encoding="cp866") as content:
                files = _extract(archive, content, Path(folder), is_needed)
        except (zipfile.BadZipFile, zlib.error, lzma.LZMAError, EOFError, ValueError) as error:
            raise file_error(archive, _("the archive is damaged: download it again")) from error
        except RuntimeError as error:
            message = _("the archive has a password or an unsupported compression method: unpack it first")
            raise file_error(archive, message) from error
        except OSError as error:
            raise Fatal("MM-DICT-FILE", reason(archive, error)) from error
        try:
            yield Path(folder), files
        except Fatal as error:
            message = Message(*(text.replace(folder, str(archive)) for text in Message.of(error)))
            raise Fatal(error.code, message) from error


def _extract(
    archive: Path, content: zipfile.ZipFile, folder: Path, is_needed: Callable[[Path], bool]
) -> list[Path]:
    members = {
        _location(info.filename, folder): info
        for info in content.infolist()
        if not info.is_dir() and is_needed(_location(info.filename, folder))
    }
    # zipfile reads no more than the declared size of a file.
    size = sum(info.file_size for info in members.values())
    if size > MAX_TABLE_BYTES or len(members) > MAX_ARCHIVE_FILES:
        message = _("the unpacked archive exceeds {size} or {count} files: load its files in parts")
        raise file_error(archive, message.format(size=megabytes(MAX_TABLE_BYTES), count=MAX_ARCHIVE_FILES))
    for file, info in members.items():
        file.parent.mkdir(parents=True, exist_ok=True)
        with content.open(info) as source, file.open("wb") as target:
            while chunk := source.read(MB):
                target.write(chunk)
    return sorted(members)


def _location(name: str, folder: Path) -> Path:
    """Return the path for a member, which is inside `folder` whatever its name is."""
    parts = PurePosixPath(name.replace("\\", "/").lstrip("/")).parts
    return folder.joinpath(*(part for part in parts if part != ".."))
