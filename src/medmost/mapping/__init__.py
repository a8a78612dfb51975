"""Field mapping between each system's documents and canonical fields, compiled from ``kinds/*.yaml``."""

from medmost.mapping.load import load_mappings, mapping_hash

__all__ = ["load_mappings", "mapping_hash"]
