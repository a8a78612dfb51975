"""The console's HTTP application: health checks, metrics, the JSON API, webhooks and HTML pages."""
