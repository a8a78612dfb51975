"""Queues that wake up delivery workers: in-process signals, RabbitMQ and Kafka."""
