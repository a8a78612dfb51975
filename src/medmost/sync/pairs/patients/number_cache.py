"""The history of policy numbers as read and changed by one unit of work."""

from collections.abc import Iterable

from medmost.crypto.cipher import Cipher
from medmost.domain.patients.attribution import Assignment
from medmost.store.records.patients import number_assignments
from medmost.store.transaction import Transaction


class NumberHistoryCache:
    """Reads the assignments of all expected numbers in one query, when the first of them is needed."""

    def __init__(self, tx: Transaction, cipher: Cipher) -> None:
        self._tx = tx
        self._cipher = cipher
        self._expected: set[bytes] = set()
        self._by_number: dict[bytes, list[Assignment]] = {}
        self.changed: set[bytes] = set()  # the numbers whose history was changed

    def expect(self, numbers: Iterable[bytes | None]) -> None:
        self._expected.update(filter(None, numbers))

    def history(self, number: bytes | None) -> list[Assignment]:
        """Return the assignments of a number. There are none if it has only ever had one unchanged policy."""
        if number is None:
            return []
        if number not in self._by_number:
            wanted = {number, *self._expected} - self._by_number.keys()
            self._expected = set()
            self._by_number |= {index: [] for index in wanted}
            for item in number_assignments.of_numbers(self._tx, self._cipher, wanted):
                self._by_number[item.number].append(item)
        return self._by_number[number]

    def of_policies(self, pairs: Iterable[int]) -> list[Assignment]:
        return number_assignments.of_policies(self._tx, self._cipher, filter(None, pairs))

    def save(self, item: Assignment) -> None:
        number_assignments.save(self._tx, self._cipher, item)
        self._invalidate(item.number)

    def delete(self, item: Assignment) -> None:
        number_assignments.delete(self._tx, item)
        self._invalidate(item.number)

    def _invalidate(self, number: bytes) -> None:
        self._by_number.pop(number, None)
        self.changed.add(number)
