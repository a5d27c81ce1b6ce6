"""The operations of KMS, over AWS JSON and gRPC."""
