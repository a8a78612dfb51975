"""The links in a database, for assertions."""

from medmost.store.records.consents import links

MAX_LINKS = 1_000_000


def all_links(tx, cipher):
    return links.page(tx, cipher, 0, MAX_LINKS)
