"""A file that a command names for its output, and that the command writes with the caller's permissions."""

import os
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Literal, NamedTuple

from medmost.domain.errors import Fatal
from medmost.files.access import inherit_owner, reason
from medmost.translation import gettext as _


class OutputFile(NamedTuple):
    """The declaration of a request's output file. A new file is readable only by its owner.

    Attributes:
        field: The request's field that contains the absolute path.
        error_code: The code of the error if the file cannot be written.
        existing: Whether an existing file is overwritten in place, replaced atomically or rejected.
    """

    field: str
    error_code: str
    existing: Literal["overwrite", "replace", "reject"]

    def check(self, path: Path) -> None:
        """Raise `Fatal` if `write` would fail, so that a long or irreversible operation does not start."""
        with self._reporting_errors(path):
            if path.is_dir():
                raise IsADirectoryError
            if path.exists() and self.existing == "reject":
                message = _(t"{path} already exists: specify a new file")
                raise Fatal(self.error_code, message)
            if path.exists() and self.existing == "overwrite":
                os.close(os.open(path, os.O_WRONLY))
            else:
                tempfile.TemporaryFile(dir=path.parent).close()

    def write(self, path: Path, chunks: Iterable[bytes]) -> None:
        """Write the file and flush it to disk. If that fails, raise `Fatal` and leave no partial file."""
        target = path.with_name(f"{path.name}.new") if self.existing == "replace" else path
        flags = os.O_WRONLY | os.O_CREAT | (os.O_EXCL if self.existing == "reject" else os.O_TRUNC)
        with self._reporting_errors(path):
            descriptor = os.open(target, flags, 0o600)
            try:
                with os.fdopen(descriptor, "wb") as file:
                    file.writelines(chunks)
                    file.flush()
                    os.fsync(descriptor)
            except BaseException:
                target.unlink()
                raise
            if self.existing != "overwrite":
                inherit_owner(target)
                target.replace(path)

    @contextmanager
    def _reporting_errors(self, path: Path) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise Fatal(self.error_code, reason(path, error)) from error
