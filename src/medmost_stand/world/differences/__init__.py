"""Differences between the two systems that are planted in a world, by data type."""
