//! Finds the root cause of an error.

use std::error::Error;

/// Returns the message of the innermost source of `error`, or `None` if it has no source.
pub fn root_cause(error: &dyn Error) -> Option<String> {
    let mut cause = error.source()?;
    while let Some(deeper) = cause.source() {
        cause = deeper;
    }
    Some(cause.to_string())
}

/// Returns the message of the innermost source of `error`, or of `error` if it has no source.
pub fn innermost_message(error: &dyn Error) -> String {
    root_cause(error).unwrap_or_else(|| error.to_string())
}
