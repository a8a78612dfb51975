"""Calendar months in UTC, by which the journal is partitioned and archived."""

from datetime import UTC, datetime
from typing import NamedTuple


class Month(NamedTuple):
    year: int
    month: int

    @classmethod
    def containing(cls, at: float) -> Month:
        moment = datetime.fromtimestamp(at, UTC)
        return cls(moment.year, moment.month)

    @classmethod
    def parse(cls, text: str) -> Month:
        """Parse YYYY-MM. Raise `ValueError` if the text is not a month."""
        moment = datetime.strptime(text, "%Y-%m").replace(tzinfo=UTC)
        return cls(moment.year, moment.month)

    @property
    def start(self) -> int:
        """The Unix time at which the month starts."""
        return int(datetime(self.year, self.month, 1, tzinfo=UTC).timestamp())

    def next(self) -> Month:
        return Month(self.year + self.month // 12, self.month % 12 + 1)

    def __str__(self) -> str:
        return f"{self.year:04}-{self.month:02}"
