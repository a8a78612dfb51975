"""The distribution of test files among parallel workers."""

from __future__ import annotations

from xdist.scheduler import LoadFileScheduling
from xdist.workermanage import WorkerController

BROWSER_TESTS = "tests/browser/"


class MixedScheduling(LoadFileScheduling):
    """A scheduler that runs tests that mostly wait alongside tests that only compute.

    The queue starts with the files that use real processes and ends with the unit tests. If every worker took
    the first file, all of them would often wait at once, so one worker takes the last file instead. A third
    of the workers run the browser tests, because each needs its own Chromium. Any worker takes them if no
    other files remain.
    """

    def _assign_work_unit(self, node: WorkerController) -> None:
        position, files = self.nodes.index(node), list(self.workqueue)
        if position == len(self.nodes) - 1 > 0:
            files.reverse()
        has_browser = position % 3 == 0
        preferred = (file for file in files if file.startswith(BROWSER_TESTS) == has_browser)
        self.workqueue.move_to_end(next(preferred, files[0]), last=False)
        super()._assign_work_unit(node)
