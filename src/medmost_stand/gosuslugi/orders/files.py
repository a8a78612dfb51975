"""Storage of order files, and the file entries that an order lists with their download links."""

import base64
import mimetypes

from medmost_stand.data.schema import Body
from medmost_stand.data.storage import Storage

# The objectType values at the end of a link.
REQUEST = "2"
RESULT = "3"
RESULT_NAME = "result.xml"
# Use only Python's built-in table, because the system table maps .xml to text/xml.
_TYPES = mimetypes.MimeTypes()
_TYPES.add_type("application/xml", ".xml")


class OrderFiles:
    """File contents, stored by order, type and name."""

    def __init__(self, storage: Storage) -> None:
        self._storage = storage

    def put(self, order_id: int, kind: str, name: str, data: bytes) -> None:
        """Store a file, replacing any existing file with the same name."""
        self._storage.write(
            "INSERT OR REPLACE INTO file VALUES (?, ?, ?, ?)", (str(order_id), kind, name, data)
        )

    def get(self, order: Body, kind: str, name: str) -> tuple[bytes, str] | None:
        """Return the content and media type of a file, or None if the order does not list it.

        Files of generated orders are not stored, so they get placeholder content of the listed size.
        """
        entries = order.get("orderAttachmentFiles" if kind == REQUEST else "orderResponseFiles") or ()
        row = next((row for row in entries if row.get("fileName") == name), None)
        if row is None:
            return None
        stored = self._storage.read(
            "SELECT body FROM file WHERE owner = ? AND kind = ? AND name = ?", (str(order["id"]), kind, name)
        )
        data = bytes(stored[0][0]) if stored else _placeholder_content(row)
        return data, str(row.get("mimeType") or "application/octet-stream")


def request_rows(order_id: int, files: dict[str, bytes]) -> list[Body]:
    """Build the `orderAttachmentFiles` entries for all files of an archive, including signature files."""
    rows = []
    for name, data in files.items():
        row = _row(order_id, name, len(data), REQUEST)
        row["hasDigitalSignature"] = f"{name}.sig" in files
        # This matches the responses recorded in 2023.
        row["type"] = "REQUEST" if name.lower().startswith("req") else "ATTACHMENT"
        rows.append(row)
    return rows


def result_row(order_id: int, name: str, size: int) -> Body:
    """Build an `orderResponseFiles` entry."""
    row = _row(order_id, name, size, RESULT)
    return row | {"edsStatus": "EDS_NOT_SUPPORTED", "hasAltMimeType": False, "hasResult": "Y"}


def _row(order_id: int, name: str, size: int, kind: str) -> Body:
    encoded_name = base64.urlsafe_b64encode(name.encode()).rstrip(b"=").decode()
    return {
        "id": f"{order_id}/files/{encoded_name}",
        "fileName": name,
        "fileSize": size,
        "mimeType": _TYPES.guess_type(name)[0] or "application/octet-stream",
        "link": f"terrabyte://00/{order_id}/{name}/{kind}",
        "hasDigitalSignature": False,
    }


def _placeholder_content(row: Body) -> bytes:
    size = int(row.get("fileSize") or 0)
    magic = b"%PDF-1.4\n" if str(row.get("mimeType")) == "application/pdf" else b"\xff\xd8\xff\xe0"
    return (magic + b"\0" * size)[:size]
