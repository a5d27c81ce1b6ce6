//! The messages of the KMS, IAM and STS APIs, with their wire formats, validation and errors.
//!
//! The protos in `proto/keystead/{kms,iam,sts}/v1` define the messages. prost generates the
//! structs, and the build script generates a table of every message's members ([`MessageShape`]).
//! That table drives the AWS JSON codec and the query protocol's form and XML codecs. It also
//! drives validation, which reports every violation, and `Debug` output, which hides secrets. No
//! operation needs its own conversion code.

pub mod cbor;
mod codec;
mod error;
mod exact_json;
pub mod json_text;
pub mod messages;
pub mod query;
pub mod shape;
pub mod value;
mod violations;
mod wire;
mod xml;

use std::fmt::Debug;

pub use codec::{MAX_REQUEST_KIB, decode, decode_adjusted, decode_response, encode, validate};
pub use error::{Error, ErrorCode};
pub use exact_json::ExactJson;
pub use prost_types::Timestamp;
pub use shape::{MemberShape, MessageShape, OperationShape};
pub use violations::Violations;
pub use wire::Wire;

/// The generated messages and enumerations of AWS IAM, which uses only the query protocol.
#[allow(clippy::all, reason = "generated; its comments are those of the protos")]
#[allow(unused_qualifications, reason = "generated code names everything in full")]
pub mod iam {
    include!(concat!(env!("OUT_DIR"), "/keystead.iam.v1.rs"));
    include!(concat!(env!("OUT_DIR"), "/iam.rs"));
}

/// The generated messages and enumerations of AWS KMS.
#[allow(clippy::all, reason = "generated; its comments are those of the protos")]
#[allow(unused_qualifications, reason = "generated code names everything in full")]
pub mod kms {
    include!(concat!(env!("OUT_DIR"), "/keystead.kms.v1.rs"));
    include!(concat!(env!("OUT_DIR"), "/kms.rs"));
}

/// The generated messages of AWS STS.
#[allow(clippy::all, reason = "generated; its comments are those of the protos")]
#[allow(unused_qualifications, reason = "generated code names everything in full")]
pub mod sts {
    include!(concat!(env!("OUT_DIR"), "/keystead.sts.v1.rs"));
    include!(concat!(env!("OUT_DIR"), "/sts.rs"));
}

/// The encoded descriptors of the KMS protos and their imports, for gRPC reflection.
pub const KMS_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/kms.bin"));

/// The encoded descriptors of the STS protos and their imports, for gRPC reflection.
pub const STS_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/sts.bin"));

/// A message of an API.
pub trait Message:
    prost::Message + Default + serde::Serialize + value::Members + Debug + Send + Sync + 'static
{
    /// The name in the protos, such as `EncryptRequest`.
    const NAME: &'static str;
}

/// The input of an operation, as a client sends it.
pub trait Request: Message {
    const OPERATION: &'static str;
    type Response: Message;
}

/// Every operation of AWS KMS, with its messages, sorted by name.
pub fn kms_operations() -> &'static [OperationShape] {
    kms::OPERATIONS
}

/// The operations of AWS IAM that have generated messages, sorted by name.
pub fn iam_operations() -> &'static [OperationShape] {
    iam::OPERATIONS
}

/// The operations of AWS STS that have generated messages, sorted by name.
pub fn sts_operations() -> &'static [OperationShape] {
    sts::OPERATIONS
}
