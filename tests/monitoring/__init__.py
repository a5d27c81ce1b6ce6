"""Metrics, alerts, OTLP and `keystead diagnose`."""
