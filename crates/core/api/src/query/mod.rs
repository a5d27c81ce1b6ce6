//! The AWS query protocol of IAM and STS. Requests are forms; responses are XML or JSON.

mod document;
mod fault;
mod form;
pub mod messages;
mod params;
mod wire;

pub use crate::xml::Xml;
pub use document::encode_document;
pub use fault::{Fault, FaultCode};
pub use params::{FormError, Params, parse};
pub use wire::{EMPTY_RESULT_RESPONSES, ResponseFormat, decode, encode, validate_message};

/// The namespace of IAM's only API version.
pub const IAM_NAMESPACE: &str = "https://iam.amazonaws.com/doc/2010-05-08/";
/// The namespace of STS's only API version.
pub const STS_NAMESPACE: &str = "https://sts.amazonaws.com/doc/2011-06-15/";
