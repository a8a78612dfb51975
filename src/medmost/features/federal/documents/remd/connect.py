"""Create the РЭМД client from the configuration."""

from medmost.app import TEMPLATES_DIR, soap_client
from medmost.config import Config
from medmost.features.federal.documents.remd.client import RemdClient
from medmost.features.federal.documents.remd.error_table import load_error_actions
from medmost.systems.signing.signer import signer_from_settings
from medmost.systems.soap.client import REMD
from medmost.systems.soap.envelope import Templates


def remd_client(config: Config) -> RemdClient:
    """Return a client for `gosuslugi.remd.url`, with the installation's own templates and error codes."""
    settings = config.systems.gosuslugi
    overrides = config.folder / TEMPLATES_DIR
    soap = soap_client(config, REMD, settings.remd.url)
    return RemdClient(
        settings.remd,
        soap,
        signer_from_settings(settings),
        Templates(overrides),
        load_error_actions(overrides),
    )
