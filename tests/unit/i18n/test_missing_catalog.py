"""A source checkout works before its catalogs have been compiled."""

import pytest

from medmost.translation import Domain, Message


def test_missing_catalog_falls_back_to_english_with_a_warning() -> None:
    with pytest.warns(UserWarning, match="make setup"):
        assert Domain("missing").gettext("Done") == Message("Done", "Done")
