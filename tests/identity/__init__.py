"""Who a caller is: signatures, IAM, STS and OIDC."""
