//! The wire formats of messages.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wire {
    /// AWS JSON 1.1.
    AwsJson,
    /// Smithy RPC v2 CBOR.
    Cbor,
    /// Protobuf, as gRPC carries it.
    Proto,
}
