"""The only module of medmost that imports the demo. A production installation omits both."""

from medmost_demo.demo import main

__all__ = ["main"]

if __name__ == "__main__":
    main()
