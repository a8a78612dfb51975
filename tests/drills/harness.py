"""The installation that every drill starts from: production code and default settings, in virtual time."""

import os
from contextlib import contextmanager

from simulation import loop as simulated_loop
from simulation.lasting_installation import JOBS, Installation, virtual_time

IS_FULL = bool(os.environ.get("MEDMOST_FULL"))
MINUTE = 60
HOUR = 3600
DAY = 86400


class Site(Installation):
    """An installation that can run for months. A drill's subclass adds its own systems, staff and jobs."""

    jobs = (*JOBS, "run_requested_jobs")
    max_seconds = 1000 * DAY

    @classmethod
    @contextmanager
    def create(cls, directory, clinic="emias", **options):
        """Yield an installation that has not run yet."""
        with virtual_time() as (loop, patch):
            patch.setattr(simulated_loop, "MAX_STEPS", 10**12)
            site = cls(loop, directory, clinic, **options)
            site.connect(patch)
            yield site

    def configure(self, file_name, text):
        """Append settings to a configuration file. They apply from the next start."""
        with (self._directory / file_name).open("a") as file:
            file.write(text + "\n")

    def notified(self):
        """Return the codes of the notifications so far."""
        return [notification.code for notification in self.notifications]
