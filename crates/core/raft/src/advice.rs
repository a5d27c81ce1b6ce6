//! What messages advise an operator to do.

use std::io;

use keystead_state_machine::UnreadableState;

/// Ends every message about a state that is lost, damaged, rolled back or forked.
pub const RECOVERY_ADVICE: &str = "Keep every data directory, and run `keystead recover`";

/// Adds the advice to an error that says that stored data is damaged or missing.
pub(crate) fn advise_if_damaged(error: io::Error) -> io::Error {
    if !is_damage(&error) {
        return error;
    }
    // Such a row was decrypted, so the disk has kept it well. Another program has written it.
    let is_unknown = error.get_ref().is_some_and(|cause| cause.is::<UnreadableState>());
    let kind = if is_unknown { io::ErrorKind::Unsupported } else { error.kind() };
    io::Error::new(kind, format!("{error}. {RECOVERY_ADVICE}"))
}

pub(crate) fn is_damage(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof | io::ErrorKind::NotFound
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_of_a_newer_program_and_a_full_disk_are_no_damage() {
        let too_new = UnreadableState::TooNew { needed: 2, supported: 1 };
        let too_new = io::Error::new(io::ErrorKind::InvalidData, too_new);
        assert!(!is_damage(&advise_if_damaged(too_new)));
        assert!(!is_damage(&advise_if_damaged(io::ErrorKind::StorageFull.into())));
        assert!(is_damage(&advise_if_damaged(io::ErrorKind::InvalidData.into())));
    }
}
