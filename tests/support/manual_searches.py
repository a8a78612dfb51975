"""Searches whose first result must be the same page on the documentation site and in the console's help."""

SEARCHES = {
    "en": {"upgrade": "deployment", "upgrading": "deployment"},
    "ru": {"согласие": "linking", "согласиями": "linking"},
}
