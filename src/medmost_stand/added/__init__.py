"""Additional collections that are defined in files (`--collections DIR`) and served by both systems."""

from medmost_stand.added.files import CollectionErrors, load_collections
from medmost_stand.added.model import AddedCollection

__all__ = ["AddedCollection", "CollectionErrors", "load_collections"]
