//! The gRPC services for clients: KMS, batches, STS, health and reflection.
//!
//! The messages are in `proto/keystead`. A call runs the same operations and the same pipeline as
//! a request in AWS JSON, so the two cannot differ in what they allow or record. The crate `server`
//! accepts the connections and implements [`Host`]. It takes each call through these steps:
//!
//! 1. [`framing::request_message`] extracts the message.
//! 2. [`credentials::bearer_credentials`] reads the token, unless the client has a certificate.
//! 3. [`invoke`] selects the service and the Region, and runs the operation.
//! 4. [`framing::ok_response`] or [`error_to_status`] makes the response.
#![forbid(unsafe_code)]

mod batch;
pub mod credentials;
mod dispatch;
pub mod framing;
mod health;
mod host;
mod standard;
mod status;
mod sts;

pub use dispatch::{REGION_METADATA, invoke};
pub use host::{Host, ReadinessSource, Services};
pub use standard::{StandardServices, is_standard_path};
pub use status::error_to_status;
