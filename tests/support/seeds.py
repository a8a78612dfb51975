"""The seeds of randomized tests."""

import pytest


def seeds(values, *, quick):
    """Return the seeds as test parameters. `make test` runs the first `quick`, and `make test-full` all."""
    return [
        pytest.param(seed, marks=() if index < quick else pytest.mark.slow)
        for index, seed in enumerate(values)
    ]
