//! The list of keys.

use askama::Template;
use keystead_review_api::{KeyPage, SearchKeys};

use super::visit::{Outcome, Visit};
use crate::form::key_link;
use crate::text::{Described, KeyName, Name, STATES, Time, USAGES};

#[derive(Template)]
#[template(path = "keys.html")]
struct Keys {
    search: SearchKeys,
    /// `None` if the user may not list keys.
    page: Option<KeyPage>,
    next: Option<String>,
    may_create: bool,
}

impl Keys {
    fn is_filtered(&self) -> bool {
        self.search != SearchKeys::default()
    }
}

pub(super) async fn list(visit: &Visit<'_>) -> Outcome {
    let [text, state, usage, marker] =
        ["q", "state", "usage", "after"].map(|name| visit.form.trimmed(name));
    let search = SearchKeys { text, state, usage, marker };
    let page = match visit.may("kms:ListKeys") {
        true => Some(visit.backend.review(&search).await?),
        false => None,
    };
    let next = page
        .iter()
        .flat_map(|page| &page.next_marker)
        .map(|marker| visit.form.link_with("keys", "after", marker))
        .next();
    visit.show("Keys", &Keys { search, page, next, may_create: visit.may("kms:CreateKey") })
}
