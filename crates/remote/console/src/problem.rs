//! Why a page cannot be shown, in words for the user.

use http::StatusCode;
use keystead_aws_client::error_code;

pub(crate) struct Problem {
    pub status: StatusCode,
    pub title: &'static str,
    pub detail: String,
    pub advice: &'static str,
}

impl Problem {
    pub fn invalid(detail: impl Into<String>) -> Self {
        Self {
            status: StatusCode::BAD_REQUEST,
            title: "That did not work",
            detail: detail.into(),
            advice: "Nothing was changed.",
        }
    }

    pub fn not_found(title: &'static str, detail: impl Into<String>) -> Self {
        Self { status: StatusCode::NOT_FOUND, title, detail: detail.into(), advice: "" }
    }

    /// A plan changes nothing, whatever has gone wrong with it.
    pub fn of_plan(error: anyhow::Error) -> Self {
        match error_code(&error) {
            Some(_) => Self { advice: "Nothing was changed.", ..error.into() },
            None => Self::invalid(format!("{error:#}")),
        }
    }

    pub fn lacks(what: &str, action: &str) -> Self {
        Self {
            status: StatusCode::FORBIDDEN,
            title: "You lack a permission",
            detail: format!("To {what}, you need {action}."),
            advice: "An administrator of the account can give it to you.",
        }
    }
}

impl From<anyhow::Error> for Problem {
    fn from(error: anyhow::Error) -> Self {
        let (status, title, advice) = match error_code(&error) {
            Some("AccessDeniedException" | "AccessDenied") => {
                (StatusCode::FORBIDDEN, "The cluster denied this", "Nothing was changed.")
            }
            Some(
                "ExpiredTokenException"
                | "UnrecognizedClientException"
                | "InvalidSignatureException",
            ) => (
                StatusCode::FORBIDDEN,
                "The cluster does not accept your credentials",
                "If your session has expired or was revoked, run `keystead login` and reload this \
                 page.",
            ),
            Some(
                "KMSInternalException"
                | "InternalFailure"
                | "ServiceUnavailableException"
                | "DependencyTimeoutException",
            )
            | None => (
                StatusCode::BAD_GATEWAY,
                "The cluster gave no answer",
                "Reload the page in a moment. If you asked for a change, look whether it took effect.",
            ),
            Some(_) => return Self::invalid(format!("{error:#}")),
        };
        Self { status, title, detail: format!("{error:#}"), advice }
    }
}
