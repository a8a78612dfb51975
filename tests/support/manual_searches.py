"""Searches whose first result must be the same page on the documentation site and in the console's help."""

SEARCHES = {
    "en": {
        "upgrade": "backup",
        "upgrading": "backup",
        "rollback": "backup",
        "backup": "backup",
        "duplicate": "troubleshooting",
        "certificate expired": "troubleshooting",
        "troubleshooting": "troubleshooting",
    },
    "ru": {
        "синхронизация": "how-it-works",
        "резервная копия": "backup",
        "резервных копий": "backup",
        "бэкап": "backup",
        "конфликт": "operator-guide",
        "конфликтами": "operator-guide",
        "согласие": "linking",
    },
}
