"""Drills replace the same global state as simulations."""

from simulation.conftest import _restore_clock_and_logging  # noqa: F401  # an automatic fixture
