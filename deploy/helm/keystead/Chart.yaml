apiVersion: v2
name: keystead
description: Self-hosted key management service with the AWS KMS API, replicated by Raft
type: application
version: 0.1.0
appVersion: 0.1.0
