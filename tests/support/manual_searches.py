"""Searches whose first result must be the same page on the documentation site and in the console's help."""

SEARCHES = {
    "en": {
        "upgrade": "backup",
        "upgrading": "backup",
        "rollback": "backup",
        "backup": "backup",
        "duplicate": "recovery",
        "certificate expired": "recovery",
        "troubleshooting": "recovery",
    },
    "ru": {
        "синхронизация": "architecture",
        "резервная копия": "backup",
        "резервных копий": "backup",
        "бэкап": "backup",
        "конфликт": "console",
        "конфликтами": "console",
        "согласие": "linking",
    },
}
