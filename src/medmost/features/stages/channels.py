"""Channels by which kinds reach Gosuslugi."""

from __future__ import annotations

from medmost.app import App
from medmost.features.common.service import known_kinds
from medmost.features.stages.schemas import ForgetChannel, ForgottenRecords
from medmost.sync.engine import channel_changes


async def forget_channel(app: App, request: ForgetChannel) -> ForgottenRecords:
    """Lets a kind's records go at Gosuslugi, so that it can have another channel.

    Raises as `channel_changes` does.
    """
    (kind,) = known_kinds(app, request.kind)
    number = await channel_changes.reset_channel(app.context, app.database, kind, request.actor)
    return ForgottenRecords(kind, number)
