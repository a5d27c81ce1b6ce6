"""The Testcontainers modules and their examples."""
