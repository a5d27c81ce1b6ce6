"""Other people's programs as clients of the KMS API."""
