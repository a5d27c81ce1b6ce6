#!/bin/sh
# Starts a node in the place of LocalStack: Testcontainers' LocalStack module for Java runs a file of this
# name. It is the entry point of localstack.Containerfile. Arguments go to `keystead dev`.
set -eu

exec keystead dev --ephemeral --lenient --allow-remote --listen 0.0.0.0:4566 \
  --region "${DEFAULT_REGION:-us-east-1}" "$@"
