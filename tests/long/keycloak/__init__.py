"""Signing in with Keycloak."""
