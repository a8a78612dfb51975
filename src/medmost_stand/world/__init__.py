"""A generator of synthetic Moscow data: people, clinics and their records in EMIAS and Gosuslugi.

The generated data set is called a world. It contains planted differences between the two systems, which
medmost is expected to find. `build_world` is the entry point. The `acts*` modules define the user actions
that change the data while the simulator runs.
"""

from medmost_stand.world.build import build_world, part_world, stream_world
from medmost_stand.world.model import MOSCOW, Citizen, Seed, World, WorldPart

__all__ = ["MOSCOW", "Citizen", "Seed", "World", "WorldPart", "build_world", "part_world", "stream_world"]
