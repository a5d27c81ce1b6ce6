//! Judges the plan and the result of a revocation, which a node has made.

use keystead_review_api::credentials::Revocation;

pub const NO_ADMINISTRATOR: &str = "no administrator would be left: no other one has an active access \
    key or certificate, or has signed in. Create one first";
const SECRET_WAS_SEEN: &str = "Replace each spared credential whose secret was seen: a copy of it \
    still works, and may have created the other spared ones.";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Conclusion {
    NothingFurther,
    TargetNotFound,
    Unknown,
    Partial,
    Complete,
}

impl Conclusion {
    pub fn of(result: &Revocation, accepts_missing_id: bool) -> Self {
        let Revocation { is_target_found, ended, still_works, .. } = result;
        let has_more_to_end = still_works.iter().any(|access| access.is_of_target);
        match is_target_found {
            _ if result.is_skipped || (accepts_missing_id && ended.is_empty()) => {
                Self::NothingFurther
            }
            Some(false) => Self::TargetNotFound,
            None if ended.is_empty() => Self::Unknown,
            _ if has_more_to_end || result.not_ended_count > 0 => Self::Partial,
            _ => Self::Complete,
        }
    }

    pub fn sentence(self) -> &'static str {
        match self {
            Self::NothingFurther => "No further credential was revoked.",
            Self::TargetNotFound => "The revocation is stored, but its target was not found.",
            Self::Unknown => {
                "The revocation is stored. Until all members are upgraded, the cluster cannot tell \
                 whether it revokes anything."
            }
            Self::Partial => {
                "The revocation has taken effect only in part: see above what still works."
            }
            Self::Complete => "The revocation has taken effect.",
        }
    }
}

/// Whether a result is another one than its plan. A later use of a credential does not count.
pub fn differ(plan: &Revocation, result: &Revocation) -> bool {
    let without_uses = |revocation: &Revocation| {
        let mut copy = Revocation { was_revoked: None, ..revocation.clone() };
        let not_ended = copy.not_ended.iter_mut().map(|row| &mut row.credential);
        let spared = copy.spared.iter_mut().map(|row| &mut row.credential);
        for credential in copy.ended.iter_mut().chain(not_ended).chain(spared) {
            credential.last_used = None;
            credential.status = None;
        }
        copy
    };
    without_uses(plan) != without_uses(result)
}

/// Returns the sentences that follow the lists of credentials.
pub fn remarks(revocation: &Revocation) -> Vec<&str> {
    let is_secret_seen = revocation.spared.iter().any(|spared| spared.is_secret_seen);
    let is_repeated = |note: &str| revocation.still_works.iter().any(|access| access.what == note);
    let notes = revocation.notes.iter().map(String::as_str).filter(|note| !is_repeated(note));
    is_secret_seen.then_some(SECRET_WAS_SEEN).into_iter().chain(notes).collect()
}
