"""Translations and localized formatting, in Russian and English."""
