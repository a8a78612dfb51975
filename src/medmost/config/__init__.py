"""Loading and validation of the configuration.

The configuration consists of two TOML files and a key file. Environment variables override the files. It is
loaded once into an immutable `Config`, which is then passed to the code that needs it.
"""

from medmost.config.defaults import write_defaults
from medmost.config.loader import load_config
from medmost.config.redaction import describe
from medmost.config.settings import Config, ContactSettings, Recipient

__all__ = ["Config", "ContactSettings", "Recipient", "describe", "load_config", "write_defaults"]
