"""The transactional outbox: deliveries, and the queries that claim, wake and measure them."""
