"""Explain file access errors, and create files with the correct owner and permissions."""

import contextlib
import errno
import os
import pwd
import shlex
import tomllib
from pathlib import Path
from typing import Any, Final

from medmost.domain.errors import Fatal
from medmost.domain.limits import MAX_DEPTH, MAX_FILE_BYTES, MB, is_too_deep, megabytes
from medmost.translation import EMPTY, Message
from medmost.translation import gettext as _

SQLITE_SUFFIXES: Final = ("", "-wal", "-shm")
"""The suffixes of the files that form an SQLite database. All of them must be accessible."""


class FileTooLarge(OSError):
    """A file that exceeds a size limit. `reason` describes it like any other error of a file."""

    def __init__(self, path: Path, max_bytes: int) -> None:
        super().__init__(errno.EFBIG, f"> {megabytes(max_bytes).en}", str(path))
        self.max_bytes = max_bytes


def read_limited(path: Path, max_bytes: int = MAX_FILE_BYTES) -> bytes:
    """Return the content of a file or a pipe. Raise `FileTooLarge` if it has more than `max_bytes` bytes."""
    chunks: list[bytes] = []
    with path.open("rb") as file:
        declared = os.fstat(file.fileno()).st_size
        size = 0
        while max(declared, size) <= max_bytes:
            if not (chunk := file.read(MB)):
                return b"".join(chunks)
            chunks.append(chunk)
            size += len(chunk)
    raise FileTooLarge(path, max_bytes)


def read_limited_text(path: Path, max_bytes: int = MAX_FILE_BYTES) -> str:
    """Return the text of a UTF-8 file, without a byte order mark and with normalized line endings."""
    return read_limited(path, max_bytes).decode("utf-8-sig").replace("\r\n", "\n").replace("\r", "\n")


def parse_toml(text: str) -> dict[str, Any]:
    """Parse TOML. Excessive nesting raises `TOMLDecodeError`, like any other invalid input."""
    try:
        values = tomllib.loads(text)
    except RecursionError:
        values = None
    if values is None or is_too_deep(values):
        raise _TomlTooDeep
    return values


class _TomlTooDeep(tomllib.TOMLDecodeError):
    def __init__(self) -> None:  # the arguments of the base class differ between Python versions
        ValueError.__init__(self, f"nested more than {MAX_DEPTH} levels deep")


def invalid_character_hint(text: str, *, tabs: bool = False) -> Message:
    """Return a hint about an invisible or look-alike character in `text`, such as one pasted from Word.

    Both messages are empty if there is no such character. If `tabs` is true, tab indentation is also
    reported.
    """
    if any(space in text for space in "\u00a0\u2007\u202f"):
        return _("; the line has a no-break space, probably pasted from a web page: retype the spaces")
    if tabs and any(line.lstrip(" ").startswith("\t") for line in text.splitlines()):
        return _("; the line is indented with a tab: use spaces")
    if any(quote in text for quote in "“”„‘’"):
        return _('; the line contains typographic quotes: use straight quotes (")')
    return EMPTY


def reason(path: Path, error: Exception, *, internal: bool = False) -> Message:
    """Explain why a file cannot be used and how to fix it.

    Args:
        error: The original exception. It may be an SQLite error, which does not specify a cause.
        internal: Whether the file belongs to this installation. Only then is a change of owner suggested.
    """
    error_number = error.errno if isinstance(error, OSError) else None
    if isinstance(error, FileTooLarge):
        return _(t"{path} is larger than the limit of {megabytes(error.max_bytes)}")
    if error_number == errno.ENOSPC:
        return _(t"{path}: no space is left on the disk")
    blocking_file = next((parent for parent in path.parents if os.path.isfile(parent)), None)  # noqa: PTH113  # must not raise for an inaccessible directory
    if blocking_file is not None or isinstance(error, FileExistsError | NotADirectoryError):
        file = blocking_file or path
        return _(t"{file} is a file, not a directory")
    if isinstance(error, IsADirectoryError) or (error_number is None and os.path.isdir(path)):  # noqa: PTH112  # same reason as above
        return _(t"{path} is a directory, not a file")
    if isinstance(error, FileNotFoundError):  # an inaccessible directory raises PermissionError instead
        missing = next((folder for folder in reversed(path.parents) if not folder.is_dir()), None)
        if missing is not None:
            return _(t"{path}: directory {missing} does not exist")
        return _(t"file {path} does not exist")
    inaccessible = next(
        (
            blocker
            for suffix in SQLITE_SUFFIXES
            if (blocker := _find_inaccessible(path.with_name(path.name + suffix)))
        ),
        None,
    )
    if inaccessible is not None:
        return _permission_message(
            inaccessible, internal=internal and inaccessible not in path.parent.parents
        )
    if not path.parent.is_dir():
        return _(t"directory {path.parent} does not exist")
    cause = (error.strerror if isinstance(error, OSError) else None) or str(error)
    return _(t"{path} cannot be read or written ({cause})")


def to_file_error(error: OSError) -> Fatal | None:
    """Convert an `OSError` to a user-facing error. Return None if it does not refer to a file."""
    name = error.filename if error.filename2 is None else error.filename2
    if not isinstance(name, str | bytes):
        return None
    path = Path(os.fsdecode(name)).absolute()
    in_installation = any(_has_access(folder / "medmost.toml", os.F_OK) for folder in path.parents)
    return Fatal("MM-CLI-FILE", reason(path, error, internal=in_installation))


def inherit_owner(path: Path, like: Path | None = None) -> None:
    """If running as root, give `path` the owner of `like` or of its directory, so the service can open it."""
    if os.geteuid() != 0:
        return
    owner = (like or path.parent).stat()
    with contextlib.suppress(OSError):  # some file systems and containers do not support ownership
        os.chown(path, owner.st_uid, owner.st_gid, follow_symlinks=False)


def write_new(path: Path, content: bytes, mode: int = 0o600) -> None:
    """Create a new file and flush it to disk. Fail if the file already exists.

    The mode is set when the file is created, so a key is never readable by other users, even briefly.
    """
    with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as file:
        file.write(content)
        file.flush()
        os.fsync(file.fileno())
    inherit_owner(path)


def make_directory(path: Path, mode: int = 0o777) -> None:
    """Create a directory and any missing parents. Each one gets the owner of its parent."""
    if path.is_dir():
        return
    if path.parent != path:
        make_directory(path.parent)
    path.mkdir(mode=mode, exist_ok=True)
    inherit_owner(path)


def _find_inaccessible(path: Path) -> Path | None:
    """Return the file or directory that denies access to `path`, or None if permissions are not the cause."""
    for folder in reversed(path.parents):
        if not _has_access(folder, os.F_OK):
            return None
        if not _has_access(folder, os.X_OK):
            return folder
    if _has_access(path, os.F_OK):
        mode = os.R_OK | os.W_OK | (os.X_OK if path.is_dir() else 0)
        return None if _has_access(path, mode) else path
    return None if _has_access(path.parent, os.W_OK) else path.parent


def _has_access(path: Path, mode: int) -> bool:
    return os.access(path, mode, effective_ids=True)


def _permission_message(path: Path, *, internal: bool) -> Message:
    """Return a message that names the owner, the current user and the command that fixes the problem."""
    if os.statvfs(path).f_flag & os.ST_RDONLY:
        return _(t"{path} is on a read-only file system")
    owner = _username(path.stat().st_uid)
    user = _username(os.geteuid())
    quoted_path = shlex.quote(str(path))
    if owner == user:
        return _(
            t"{path}: its owner {owner} has insufficient permissions; grant them: chmod u+rwX {quoted_path}"
        )
    message = _(t"{path} belongs to {owner}, but {user} runs this command: run it as {owner}, or ")
    if not internal:
        return _(t"{message}choose another location")
    chown_command = f"chown {'-R ' if path.is_dir() else ''}{user} {quoted_path}"
    return _(t"{message}change the owner: {chown_command}")


def _username(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:  # containers often have no passwd entry for the user
        return str(uid)
