#!/bin/sh
# Starts a node in the place of LocalStack: Testcontainers' LocalStack module runs a file of this name.
# It is not the image's entry point. Arguments go to `keystead dev`. See docs/testcontainers.md.
set -eu

# The module for Java reads the first variable, and the module for Python sets the second.
region="${DEFAULT_REGION:-us-east-1}"
[ "${AWS_DEFAULT_REGION:-$region}" = "$region" ] || set -- --region "$AWS_DEFAULT_REGION" "$@"

exec keystead dev --ephemeral --allow-remote --listen 0.0.0.0:4566 --region "$region" \
  --account "000000000000:${AWS_ACCESS_KEY_ID:-test}:${AWS_SECRET_ACCESS_KEY:-test}" "$@"
