//! The errors of CloudTrail's API.

use std::borrow::Cow;

use bytes::Bytes;
use keystead_access::pipeline::ServiceError;
use keystead_api::{Error, messages};
use serde_json::json;

#[derive(Debug, Clone)]
pub struct Fault {
    code: &'static str,
    pub http_status: u16,
    message: String,
}

impl Fault {
    /// Returns an error of the client.
    pub(super) fn new(code: &'static str, message: impl Into<String>) -> Self {
        Self { code, http_status: 400, message: message.into() }
    }

    pub fn to_aws_json(&self) -> Bytes {
        json!({ "__type": self.code, "message": self.message }).to_string().into()
    }
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        let code = match error.code().as_str() {
            "KMSInternalException" => "InternalFailure",
            code => code,
        };
        Self {
            code,
            http_status: error.http_status(),
            message: error.message_or_fallback().to_owned(),
        }
    }
}

impl ServiceError for Fault {
    fn code_name(&self) -> &'static str {
        self.code
    }

    fn is_denial(&self) -> bool {
        self.code == "AccessDeniedException"
    }

    fn audit_fields(&self) -> (Cow<'static, str>, Option<&str>) {
        (if self.is_denial() { "AccessDenied" } else { self.code }.into(), Some(&self.message))
    }

    fn audit_write_error() -> Self {
        messages::internal().into()
    }
}
