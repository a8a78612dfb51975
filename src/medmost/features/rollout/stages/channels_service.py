"""The request handler for resetting the channel that sends a kind to Gosuslugi."""

from medmost.app import App
from medmost.features.common.service import resolve_kinds
from medmost.features.rollout.stages.schemas import ChannelReset, ResetChannel
from medmost.sync.remapping import channel_changes


async def reset_channel(app: App, request: ResetChannel) -> ChannelReset:
    """Clear the Gosuslugi side of a kind's pairs so that the kind can use another channel.

    Raise the same errors as `channel_changes.reset_channel`.
    """
    (kind,) = resolve_kinds(app, request.kind)
    count = await channel_changes.reset_channel(app.context, app.database, kind, request.actor)
    return ChannelReset(kind, count)
