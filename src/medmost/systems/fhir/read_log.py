"""A persistent set of the resource types, and of the Schedules with Slots, that this installation has read.

It distinguishes resources that the server has stopped returning from those that it never had.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Protocol


class RowStore(Protocol):
    """The part of `membership.MembershipStore` that the log uses."""

    async def add(self, inclusions: Collection[tuple[str, str]]) -> object: ...

    async def by_members(self, keys: Collection[str]) -> set[tuple[str, str]]: ...


class ReadLog:
    """Each entry is a row of the membership index that includes only itself."""

    def __init__(self) -> None:
        self.store: RowStore | None = None
        self._types: set[str] = set()

    async def add_type(self, type_: str) -> None:
        if type_ not in self._types:
            await self._add([f"read:{type_}"])
            self._types.add(type_)

    async def has_type(self, type_: str) -> bool:
        return type_ in self._types or await self._has_any([f"read:{type_}"])

    async def add_slots_of(self, schedules: Collection[str]) -> None:
        await self._add([f"slots:{schedule}" for schedule in schedules])

    async def has_slots_of(self, schedules: Collection[str]) -> bool:
        return await self._has_any([f"slots:{schedule}" for schedule in schedules])

    async def _add(self, keys: list[str]) -> None:
        if self.store is not None:
            await self.store.add({(key, key) for key in keys})

    async def _has_any(self, keys: list[str]) -> bool:
        return self.store is not None and bool(await self.store.by_members(keys))
