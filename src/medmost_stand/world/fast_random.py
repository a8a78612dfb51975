"""A faster `random.Random` for large worlds, which skips argument validation."""

from random import Random
from typing import Protocol


class Indexable[T](Protocol):
    """A sequence that `FastRandom.choice` can choose from."""

    def __len__(self) -> int: ...

    def __getitem__(self, index: int, /) -> T: ...


class FastRandom(Random):
    """A generator that produces the same values as `Random` with the same seed.

    Arguments must be integers, and ranges must not be empty.
    """

    def below(self, count: int) -> int:
        """Return a random integer in `[0, count)`."""
        bits = count.bit_length()
        value = self.getrandbits(bits)
        while value >= count:
            value = self.getrandbits(bits)
        return value

    def randrange(self, start: int, stop: int | None = None, step: int = 1) -> int:
        if step != 1:
            return super().randrange(start, stop, step)
        return self.below(start) if stop is None else start + self.below(stop - start)

    def randint(self, a: int, b: int) -> int:
        return a + self.below(b - a + 1)

    def choice[T](self, seq: Indexable[T]) -> T:
        return seq[self.below(len(seq))]
