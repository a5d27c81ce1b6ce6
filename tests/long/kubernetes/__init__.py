"""The KMS plugin with a real API server."""
