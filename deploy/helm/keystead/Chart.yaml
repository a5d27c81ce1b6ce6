apiVersion: v2
name: keystead
description: Self-hosted key management service with the AWS KMS API, replicated by Raft
type: application
version: 0.7.0-dev
appVersion: 0.7.0-dev
