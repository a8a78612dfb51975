"""Where the program begins. `status`, which people and their monitoring call most, is answered
before the whole command line is loaded.
"""

from __future__ import annotations

import gc
import sys

from medmost.terminal.encoding import write_any_letter


def main() -> None:
    """The entry point of `medmost`."""
    gc.set_threshold(100_000, 10, 20)  # imports make many objects and hardly any garbage
    write_any_letter()
    from medmost.cli.quick_status import quick_status

    code = quick_status(sys.argv[1:])
    if code is None:
        from medmost.cli.main import main as whole_program

        whole_program()
    sys.exit(code)


if __name__ == "__main__":
    main()
