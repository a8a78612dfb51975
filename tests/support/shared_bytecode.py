"""Let a new virtual environment use the bytecode of identical files in the development environment.

`support.installs` installs this module there and imports it at startup. Other modules are still found and
read in the new environment. Only their compilation is skipped, which would take most of the import time.
"""

import gc
import os
import sysconfig
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import CodeType
from typing import Any

INSTALLED = Path(sysconfig.get_path("purelib"))
compile_source = SourceFileLoader.source_to_code


def source_to_code(loader: SourceFileLoader, source: bytes, path: str, **options: Any) -> CodeType | None:
    if Path(path).is_relative_to(INSTALLED):
        for directory in os.environ["MEDMOST_COMPILED_DIRECTORIES"].split(os.pathsep):
            compiled = directory / Path(path).relative_to(INSTALLED)
            if compiled.is_file() and compiled.read_bytes() == source:
                return SourceFileLoader(loader.name, str(compiled)).get_code(loader.name)
    return compile_source(loader, source, path, **options)


gc.disable()  # these processes are short-lived
SourceFileLoader.source_to_code = source_to_code  # type: ignore[method-assign]  # for all later imports
