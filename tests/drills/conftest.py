"""Drills replace the same global state as simulations."""

from drills.database_backups import backups_of  # noqa: F401  # a fixture
from simulation.conftest import _restore_clock_and_logging  # noqa: F401  # an automatic fixture
