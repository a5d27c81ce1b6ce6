//! The frame around each page: the sections, the visitor, and the notice after a change.

use askama::Template;
use keystead_cluster_client::words::Name;
use keystead_review_api::Caller;

const SECTIONS: [(&str, &str); 5] = [
    ("keys", "Keys"),
    ("principals", "Users and roles"),
    ("credentials", "Credentials"),
    ("audit", "Audit"),
    ("cluster", "Cluster"),
];
pub(crate) const COMMAND_LINE: &str = "command-line";

/// Whether something is good or bad news.
#[derive(Clone, Copy)]
pub(crate) enum Tone {
    Good,
    Warning,
    Bad,
}

impl Tone {
    pub fn css_class(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Warning => "warn",
            Self::Bad => "bad",
        }
    }
}

pub(crate) struct Notice {
    pub tone: Tone,
    pub text: String,
    pub command: String,
}

#[derive(Template)]
#[template(path = "frame.html")]
pub(crate) struct Frame<'a> {
    pub title: &'a str,
    /// Empty for the pages before and after a sign-in, which have no sections.
    pub section: &'a str,
    pub caller: &'a Caller,
    /// Whether the visitor has signed in at an identity provider.
    pub is_team: bool,
    pub notice: Option<Notice>,
    pub content: String,
}

impl Frame<'_> {
    fn sections(&self) -> Vec<(&'static str, &'static str)> {
        let has_cluster = !self.is_team || self.caller.is_health_account;
        let usual = SECTIONS.into_iter().filter(|(page, _)| has_cluster || *page != "cluster");
        usual.chain(self.is_team.then_some((COMMAND_LINE, "Command line"))).collect()
    }
}
