"""Read a doctor's uploaded signatures, which may be packed in ZIP archives."""

import io
import re
import zipfile
import zlib
from collections.abc import Iterable, Iterator
from typing import Final

from medmost.domain.errors import Refused
from medmost.domain.limits import MAX_SIGNATURE_BYTES
from medmost.features.federal.documents.signatures import invalid_signature
from medmost.translation import gettext as _

_ID_PREFIX: Final = re.compile(r"[0-9]{1,15}(?![0-9])")
_OTHER_FILE: Final = re.compile(r"|\..*|.*\.xml|thumbs\.db|desktop\.ini", re.IGNORECASE)
"""The names in an archive that are not signatures: directories, documents, and Windows' and macOS's files."""
_METHODS: Final = (zipfile.ZIP_STORED, zipfile.ZIP_DEFLATED)
"""The compression methods for which `zipfile` limits the size of its output."""


def unpacked(uploads: Iterable[tuple[str, bytes]]) -> Iterator[tuple[str, bytes | Refused]]:
    """Yield the name and contents of each signature, or the error of an archive that cannot be used."""
    for name, content in uploads:
        if not name.lower().endswith(".zip"):
            yield name, content
            continue
        try:
            yield from _members(content)
        except Refused as error:
            yield name, error
        except zipfile.BadZipFile, zlib.error, EOFError, ValueError, NotImplementedError:
            yield name, invalid_signature(_("the archive is damaged, or is not a ZIP file"))


def _members(content: bytes) -> Iterator[tuple[str, bytes]]:
    with zipfile.ZipFile(io.BytesIO(content), metadata_encoding="cp866") as archive:
        members = [info for info in archive.infolist() if not _OTHER_FILE.fullmatch(_base(info.filename))]
        if not members:
            raise invalid_signature(_("the archive contains no signatures"))
        if any(info.flag_bits & 1 or info.compress_type not in _METHODS for info in members):
            raise invalid_signature(
                _("the archive has a password or an unsupported compression method: unpack it first")
            )
        for info in members:
            with archive.open(info) as file:
                yield _base(info.filename), file.read(MAX_SIGNATURE_BYTES + 1)


def _base(path: str) -> str:
    return re.split(r"[/\\]", path)[-1]


def document_id(file_name: str) -> int:
    """Return the ID at the start of a name such as `17.xml.sig`, as signing tools name their output."""
    if match := _ID_PREFIX.match(_base(file_name)):
        return int(match[0])
    raise invalid_signature(_("the file name must start with the document's ID, such as 17.xml.sig"))
