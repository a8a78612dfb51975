"""The seeds of randomized tests, and other variants of one scenario."""

import pytest


def seeds(values, *, quick=1):
    """Return the values as test parameters. CI runs the first `quick`, and `make test-release` the others."""
    return [
        pytest.param(seed, marks=() if index < quick else (pytest.mark.slow, pytest.mark.release))
        for index, seed in enumerate(values)
    ]
