"""Create the РЭМД client from the configuration."""

from __future__ import annotations

from medmost.app import TEMPLATES, soap_client
from medmost.config import Config
from medmost.features.documents.remd.client import Remd, read_advice
from medmost.systems.signing.signer import signer_of
from medmost.systems.soap.envelope import Templates


def remd_client(config: Config) -> Remd:
    """Return a client for `gosuslugi.remd.url`, with the installation's own templates and error codes."""
    settings, overrides = config.systems.gosuslugi, config.folder / TEMPLATES
    soap = soap_client(config, settings.remd.url)
    return Remd(settings.remd, soap, signer_of(settings), Templates(overrides), read_advice(overrides))
