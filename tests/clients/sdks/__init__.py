"""AWS's SDKs, the `aws` command, Terraform and Ansible."""
