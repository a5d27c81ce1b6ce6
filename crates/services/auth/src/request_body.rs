//! The errors for a request whose body cannot be read.

use keystead_api::{Error, ErrorCode};
use keystead_net::body::BodyError;

pub fn body_error(error: BodyError) -> Error {
    match error {
        BodyError::TooLarge => {
            Error::new(ErrorCode::RequestEntityTooLarge, "The request is larger than 1 MiB.")
        }
        BodyError::ReadFailed => serialization_error("The request body could not be read."),
        BodyError::TimedOut => serialization_error("The request body did not arrive in time."),
        BodyError::BudgetExhausted => {
            let text = "The node's memory for large requests is used up. Try again.";
            Error::new(ErrorCode::ThrottlingException, text)
        }
    }
}

pub fn serialization_error(text: &'static str) -> Error {
    Error::new(ErrorCode::SerializationException, text)
}
