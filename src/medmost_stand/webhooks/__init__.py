"""Webhook subscriptions and the delivery of signed webhooks."""
