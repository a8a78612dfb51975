"""The acceptance tests with a clinic's system that lacks data types, or cannot take test records."""

from collections.abc import Collection

from medmost.features.setup.acceptance.catalog import absent_kinds, inapplicable_reason, registry
from support.memory.app import mappings


def reasons(kinds: Collection[str], unwritable: Collection[str] = ()) -> dict[str, str]:
    """Return why each requirement does not apply. The text is empty if it does."""
    present = {kind: mappings()[kind] for kind in kinds}
    found = {
        item.id: inapplicable_reason(item.kinds, present, unwritable)
        for item in registry(present, unwritable)
    }
    return {id_: reason.en if reason else "" for id_, reason in found.items()}


def test_requirements_of_absent_data_types_are_listed_with_the_reason() -> None:
    found = reasons(["policy"])
    assert found.keys() == reasons(mappings()).keys()
    tested = [id_ for id_, reason in found.items() if not reason]
    assert tested == "1.1 2.4 2.5 3.4 3.5 4.2 5.1 5.2 6.1 6.2 9.2".split()
    assert found["2.8"] == "the clinic's system does not have these data types: result"
    assert absent_kinds({kind: item for kind, item in mappings().items() if kind != "slot"}) == ["slot"]


def test_no_record_is_entered_where_the_tests_cannot_write() -> None:
    kinds = mappings().keys() - {"request"}
    found = reasons(kinds, unwritable=kinds)
    assert [id_ for id_, reason in found.items() if not reason] == ["1.1"]
    assert found["2.8"].endswith("cannot be entered in the clinic's system: result")
