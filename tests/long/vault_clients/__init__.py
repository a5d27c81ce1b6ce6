"""Terraform, jsign and libraries as clients of the transit API."""
