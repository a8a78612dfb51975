"""A task-local value never reaches another task."""

from contextvars import ContextVar, copy_context

from medmost.systems.http.context_vars import set_temporarily

VALUE = ContextVar("value", default="default")


def test_abandoned_work_does_not_change_the_context_that_finalizes_it():
    def work():
        with set_temporarily(VALUE, "abandoned"):
            yield

    abandoned = work()
    copy_context().run(next, abandoned)
    with set_temporarily(VALUE, "own"):
        abandoned.close()
        assert VALUE.get() == "own"
    assert VALUE.get() == "default"
