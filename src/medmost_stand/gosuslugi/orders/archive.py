"""Validation of an order archive, which yields a gu-smev processing code and the extracted files.

Known clients send a flat archive with a transport XML file (`trans_….xml`, or else `req….xml`) and a
business XML file (any other name). If the service requires signatures, each file has a detached signature
in `NAME.sig`.
"""

import io
import zipfile
from dataclasses import dataclass
from xml.parsers import expat

from medmost_stand.auth.openssl import ENGINE, has_gost, openssl

MAX_ARCHIVE_BYTES = 50_000_000
_MAX_EXTRACTED_BYTES = 200_000_000
_MAX_FILES = 100
_CONFIG = "sign_config.xml"  # Maps signatures to documents if there are several.
TITLES: dict[str, str] = {
    "NEW": "Запрос принят",
    "FILES_VERIFICATION": "Проверяются подписи файлов",
    "FILES_VERIFICATION_SUCCESS": "Подписи файлов проверены",
    "RETRY": "Повторная попытка отправки",
    "DONE": "Заявление передано в ведомство",
    "LIMITATION_EXCEPTION": "Превышены ограничения на архив",
    "INVALID_FILES_STRUCTURE": "В архиве есть вложенные папки, или он не читается",
    "VALIDATION_ERROR": "XML не разбирается",
    "REQ_NOT_FOUND": "В архиве нет транспортного XML",
    "MPC_NOT_FOUND": "В архиве нет XML с данными заявления",
    "REQ_VERIFY_FAILED": "Данные заявления не соответствуют заявителю",
    "FILES_VERIFICATION_FAILED": "Подписи файлов отсутствуют или неверны",
    "INTERNAL_ERROR": "Внутренняя ошибка",
    "CREATE_ORDER_FORBIDDEN": "Создание заявления запрещено: учётная запись не подтверждена",
}


@dataclass(frozen=True, slots=True)
class ArchiveValidation:
    """The validation result: `DONE` or a final error code, and the extracted files by name."""

    code: str
    files: dict[str, bytes]


async def validate_archive(archive: bytes, *, signed: bool, snils: str | None) -> ArchiveValidation:
    """Validate an archive for the applicant with this SNILS. `signed` means that a signature is required."""
    try:
        files = _extract(archive)
    except zipfile.BadZipFile:
        return ArchiveValidation("INVALID_FILES_STRUCTURE", {})
    if files is None:
        return ArchiveValidation("LIMITATION_EXCEPTION", {})
    return ArchiveValidation(await _processing_code(files, signed=signed, snils=snils), files)


async def _processing_code(files: dict[str, bytes], *, signed: bool, snils: str | None) -> str:
    if any("/" in name or "\\" in name for name in files):
        return "INVALID_FILES_STRUCTURE"
    transport = _transport(files)
    business = _business(files)
    if transport is None:
        return "REQ_NOT_FOUND"
    if business is None:
        return "MPC_NOT_FOUND"
    all_snils: set[str] = set()
    for name, data in files.items():
        if name.endswith(".xml"):
            file_snils = _snils_in(data)
            if file_snils is None:
                return "VALIDATION_ERROR"
            all_snils |= file_snils
    if snils is not None and all_snils and snils not in all_snils:
        return "REQ_VERIFY_FAILED"
    signatures = [name for name in files if name.endswith(".sig")]
    if signed and f"{business}.sig" not in signatures:
        return "FILES_VERIFICATION_FAILED"
    for name in signatures:
        document = files.get(name.removesuffix(".sig"))
        if document is None or not await _verify_signature(files[name], document):
            return "FILES_VERIFICATION_FAILED"
    return "DONE"


def _extract(archive: bytes) -> dict[str, bytes] | None:
    """Return the files by name, or None if they are too many or too large."""
    with zipfile.ZipFile(io.BytesIO(archive)) as zip_file:
        members = zip_file.infolist()
        if len(members) > _MAX_FILES or sum(member.file_size for member in members) > _MAX_EXTRACTED_BYTES:
            return None
        return {member.filename: zip_file.read(member) for member in members}


def _transport(files: dict[str, bytes]) -> str | None:
    xml = [name for name in files if name.endswith(".xml") and name != _CONFIG]
    for prefix in ("trans", "req"):
        for name in xml:
            if name.lower().startswith(prefix):
                return name
    return None


def _business(files: dict[str, bytes]) -> str | None:
    transport = _transport(files)
    return next((name for name in files if name.endswith(".xml") and name not in (_CONFIG, transport)), None)


def _snils_in(xml: bytes) -> set[str] | None:
    """Return the 11-digit SNILS values in an XML file, or None if it is malformed or declares entities."""
    numbers: set[str] = set()
    element_stack: list[str] = []
    parser = expat.ParserCreate(namespace_separator=" ")

    def on_start(name: str, _: dict[str, str]) -> None:
        element_stack.append(name.rpartition(" ")[2].lower())

    def on_text(text: str) -> None:
        digits = "".join(char for char in text if char.isdigit())
        if element_stack and element_stack[-1] == "snils" and len(digits) == 11:
            numbers.add(digits)

    def on_entity(*_: object) -> None:
        raise ValueError("entities")

    parser.buffer_text = True
    parser.StartElementHandler = on_start
    parser.EndElementHandler = lambda _: element_stack.pop()
    parser.CharacterDataHandler = on_text
    parser.EntityDeclHandler = on_entity
    try:
        parser.Parse(xml, True)
    except expat.ExpatError, ValueError:
        return None
    return numbers


async def _verify_signature(signature: bytes, document: bytes) -> bool:
    """Return whether a detached CMS signature matches the document and its own embedded certificate."""
    engine = ENGINE if has_gost() else ()
    command = ("cms", *engine, "-verify", "-noverify", "-binary", "-inform", "DER", "-in", "signature")
    output = await openssl(
        *command, "-content", "content", "-out", "/dev/null", signature=signature, content=document
    )
    return output is not None
