//! What messages advise an operator to do.

use std::io;

/// Ends every message about a state that is lost, damaged, rolled back or forked.
pub const RECOVERY_ADVICE: &str = "Keep every data directory, and run `keystead recover`";

/// Adds the advice to an error that says that stored data is damaged or missing.
pub(crate) fn advise_if_damaged(error: io::Error) -> io::Error {
    match error.kind() {
        io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof | io::ErrorKind::NotFound => {
            io::Error::new(error.kind(), format!("{error}. {RECOVERY_ADVICE}"))
        }
        _ => error,
    }
}
