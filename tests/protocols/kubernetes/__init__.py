"""The KMS plugin for Kubernetes."""
