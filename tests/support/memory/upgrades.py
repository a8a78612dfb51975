"""Run upgrade steps on data that a test has stored in an old form."""

from functools import partial

from medmost.store import settings
from medmost.upgrades import steps
from medmost.upgrades.runner import Upgrade


async def run_step(env, setting: str) -> None:
    """Run one step from its start. `env` has a context and a database."""
    (step,) = (step for step in steps.STEPS if step.setting == setting)

    def restart(tx) -> None:
        steps.skip_all(tx)
        settings.delete(tx, setting)

    await env.database.write(restart)
    upgrade = Upgrade(env.context, env.database)
    await (upgrade.run_before_start() if step.delays_start else upgrade.run_all())
    assert await env.database.read(partial(settings.setting, name=setting)) == steps.DONE
