"""Pagination strategies for reading a system's record lists."""
