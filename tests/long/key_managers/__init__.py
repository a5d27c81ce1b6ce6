"""Castellan, Barbican, hvac and confluent-kafka as clients of KV, KMIP and transit."""
