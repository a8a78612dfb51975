"""The location of the built-in message templates and code tables."""

from pathlib import Path
from typing import Final

BUILTIN_TEMPLATES_DIR: Final = Path(__file__).with_name("templates")
