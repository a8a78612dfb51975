"""The test programme (`medmost accept`): proves that records cross whole, once and back."""
