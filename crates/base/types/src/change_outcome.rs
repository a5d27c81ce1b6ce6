//! What became of a change whose request ended with an error.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangeOutcome {
    Done,
    NotDone,
    /// The change may have been made, or may still be made.
    Unknown,
}

impl ChangeOutcome {
    /// The member of an error in AWS JSON that has the outcome. AWS's SDKs ignore it.
    pub const JSON_MEMBER: &str = "keysteadOutcome";

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Done => "DONE",
            Self::NotDone => "NOT_DONE",
            Self::Unknown => "UNKNOWN",
        }
    }

    /// Reads the outcome of an error response. AWS and nodes before 0.5.0 state none, so each internal
    /// error of theirs may hide a change. With status 503, a node has not taken the request.
    pub fn of_response(http_status: u16, stated: Option<&str>) -> Self {
        match stated {
            Some("DONE") => Self::Done,
            Some("NOT_DONE") => Self::NotDone,
            None if http_status < 500 || http_status == 503 => Self::NotDone,
            _ => Self::Unknown,
        }
    }
}
