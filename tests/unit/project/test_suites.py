"""The `ci_variants` marker divides a test's parameter sets between CI and `make test-release`."""

import pytest

from support.suites import mark_release_variants


class Item:
    def __init__(self, nodeid, selection):
        self.nodeid = nodeid
        self.selection = selection
        self.markers = set()

    def get_closest_marker(self, name):
        is_marked = name == "ci_variants" and self.selection
        return pytest.mark.ci_variants(**self.selection).mark if is_marked else None

    def add_marker(self, marker):
        self.markers.add(marker.name)


@pytest.mark.parametrize(
    ("selection", "in_ci"),
    [
        (None, [0, 1, 2, 3, 4]),
        ({"first": 2}, [0, 1]),
        ({"every": 2}, [0, 2, 4]),
        ({"first": 4, "every": 2}, [0, 2]),
    ],
)
def test_each_test_leaves_its_other_variants_to_the_release(selection, in_ci):
    tests = [[Item(f"test_file.py::{name}[{n}]", selection) for n in range(5)] for name in ("one", "two")]
    mark_release_variants([item for variants in tests for item in variants])
    expected = [set() if n in in_ci else {"slow", "release"} for n in range(5)]
    assert [[item.markers for item in variants] for variants in tests] == [expected, expected]
