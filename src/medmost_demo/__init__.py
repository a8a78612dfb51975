"""A demonstration of medmost with two simulated systems (`make demo`). It is not deployed to production."""
