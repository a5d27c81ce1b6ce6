"""gRPC, and its example clients."""
