"""Files on this machine: why one cannot be used and what to do about it, and whose a new one becomes."""

from __future__ import annotations

import contextlib
import errno
import os
import pwd
import shlex
from pathlib import Path
from typing import Final

from medmost.domain.errors import Fatal

Texts = tuple[str, str]
"""The same in Russian and in English."""
BESIDE: Final = ("", "-wal", "-shm")
"""SQLite keeps a database in up to three files, and needs all of them."""


def spoilt_by(text: str, *, tabs: bool = False) -> Texts:
    """Names a sign that spoils a line or two:
    no editor shows it, or it looks like another, as in copies from Word.

    Two empty texts where there is none. `tabs`: they may not stand at the beginning.
    """
    if any(space in text for space in "\u00a0\u2007\u202f"):
        return (
            "; в строке неразрывный пробел, как при копировании с веб-страницы: наберите пробелы заново",
            "; the line has a no-break space, as copies from web pages do: type its spaces anew",
        )
    if tabs and any(line.lstrip(" ").startswith("\t") for line in text.splitlines()):
        return "; отступ сделан табуляцией, нужны пробелы", "; the line is indented by a tab, use spaces"
    if any(quote in text for quote in "“”„‘’"):
        return (
            '; кавычки в строке типографские, нужны прямые: "',
            '; the line has typographic quotes, use straight ones: "',
        )
    return "", ""


def reason(path: Path, error: Exception, *, ours: bool = False) -> Texts:
    """Says why the file cannot be used, and what to do. `error` may also be SQLite's, which names no cause.

    `ours`: the file belongs to the installation, so that its owner may be changed; other people's may not.
    """
    number = error.errno if isinstance(error, OSError) else None
    if number == errno.ENOSPC:
        return f"{path}: на диске нет места", f"{path}: no space is left on the disk"
    above = next((one for one in path.parents if os.path.isfile(one)), None)  # noqa: PTH113  # a closed folder is no error here
    if above is not None or isinstance(error, FileExistsError | NotADirectoryError):
        file = above or path
        return f"{file}: это файл, а нужна папка", f"{file} is a file, a folder is needed"
    if isinstance(error, IsADirectoryError) or (number is None and os.path.isdir(path)):  # noqa: PTH112  # as above
        return f"{path}: это папка, а нужен файл", f"{path} is a folder, a file is needed"
    if isinstance(error, FileNotFoundError):  # a closed folder gives PermissionError
        missing = next((folder for folder in reversed(path.parents) if not folder.is_dir()), None)
        if missing is not None:
            return f"{path}: папки {missing} нет", f"{path}: there is no folder {missing}"
        return f"файла {path} нет", f"there is no file {path}"
    closed = next((place for tail in BESIDE if (place := _closed(path.with_name(path.name + tail)))), None)
    if closed is not None:
        return _denied(closed, ours=ours and closed not in path.parent.parents)
    if not path.parent.is_dir():
        return f"папки {path.parent} нет", f"there is no folder {path.parent}"
    why = (error.strerror if isinstance(error, OSError) else None) or str(error)
    return (
        f"{path}: файл не читается или не записывается ({why})",
        f"{path} cannot be read or written ({why})",
    )


def unusable(error: OSError) -> Fatal | None:
    """The error for a person who named the file or runs the command; None where no file is to blame."""
    name = error.filename if error.filename2 is None else error.filename2
    if not isinstance(name, str | bytes):
        return None
    path = Path(os.fsdecode(name)).absolute()
    ours = any(_may(folder / "medmost.toml", os.F_OK) for folder in path.parents)
    return Fatal("MM-CLI-FILE", *reason(path, error, ours=ours))


def hand_over(path: Path, like: Path | None = None) -> None:
    """Gives what root has made to the owner of its folder, or of `like`: the service has to open it."""
    if os.geteuid() != 0:
        return
    owner = (like or path.parent).stat()
    with contextlib.suppress(OSError):  # some disks and containers keep no owners
        os.chown(path, owner.st_uid, owner.st_gid, follow_symlinks=False)


def write_new(path: Path, content: bytes, mode: int = 0o600) -> None:
    """Writes a file that is not there yet; it is on the disk when this returns.

    The mode holds from the first byte on: a key is never readable by others, not even for a moment.
    """
    with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as file:
        file.write(content)
        file.flush()
        os.fsync(file.fileno())
    hand_over(path)


def make_folder(path: Path, mode: int = 0o777) -> None:
    """Makes a folder and those above it where they are missing, each with the owner of the one above."""
    if path.is_dir():
        return
    if path.parent != path:
        make_folder(path.parent)
    path.mkdir(mode=mode, exist_ok=True)
    hand_over(path)


def _closed(path: Path) -> Path | None:
    """The file or folder that keeps this user from `path`; None where rights are not the cause."""
    for folder in reversed(path.parents):
        if not _may(folder, os.F_OK):
            return None
        if not _may(folder, os.X_OK):
            return folder
    if _may(path, os.F_OK):
        rights = os.R_OK | os.W_OK | (os.X_OK if path.is_dir() else 0)
        return None if _may(path, rights) else path
    return None if _may(path.parent, os.W_OK) else path.parent


def _may(path: Path, rights: int) -> bool:
    return os.access(path, rights, effective_ids=True)


def _denied(path: Path, *, ours: bool) -> Texts:
    """Who owns it, who asks, and the command that helps."""
    if os.statvfs(path).f_flag & os.ST_RDONLY:
        return f"{path}: диск открыт только для чтения", f"{path} lies on a disk that is read-only"
    owner, user, name = _user(path.stat().st_uid), _user(os.geteuid()), shlex.quote(str(path))
    if owner == user:
        return (
            f"{path}: владельцу {owner} не хватает прав; дайте их: chmod u+rwX {name}",
            f"{path}: its owner {owner} lacks the rights; grant them: chmod u+rwX {name}",
        )
    ru = (
        f"{path} принадлежит пользователю {owner}, а команду выполняет {user}: "
        f"выполните её от имени {owner} или "
    )
    en = f"{path} belongs to {owner}, but {user} runs this command: run it as {owner}, or "
    if not ours:
        return f"{ru}выберите другое место", f"{en}choose another place"
    change = f"chown {'-R ' if path.is_dir() else ''}{user} {name}"
    return f"{ru}смените владельца: {change}", f"{en}change the owner: {change}"


def _user(number: int) -> str:
    try:
        return pwd.getpwuid(number).pw_name
    except KeyError:  # as in a container
        return str(number)
