"""Additional collections that are defined in files (`--collections DIR`) and served by both systems."""

from medmost_stand.added.files import CollectionErrors, load_collections
from medmost_stand.added.model import Added

__all__ = ["Added", "CollectionErrors", "load_collections"]
