"""Who may use a key: key policies, IAM policies, grants, services, and their analysis."""
