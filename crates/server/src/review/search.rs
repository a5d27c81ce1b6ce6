//! SearchKeys: keys in the order of their aliases, and then those that have none.
//!
//! A page takes the same time however many keys there are, because it looks at a limited number.

use std::sync::Arc;

use keystead_access::json_service::Fault;
use keystead_review_api::{KeyPage, KeySummary, SearchKeys};
use keystead_state::{Key, View};
use keystead_types::{AccountId, AliasName, KeyArn, KeyId};

use super::keys::summarise;
use super::reviewer::{Reviewer, parse_marker};

const PAGE_KEYS: usize = 50;
const MAX_SEARCHED: usize = 20_000;
const ALIAS_PREFIX: &str = "alias/";

/// A place in the order, which is also the marker of the next page, and the key if it is listed there.
type Place<'v> = (String, Option<&'v Arc<Key>>);
type Places<'v> = Box<dyn Iterator<Item = Place<'v>> + 'v>;

pub(super) fn search(reviewer: &mut Reviewer<'_>, input: &SearchKeys) -> Result<KeyPage, Fault> {
    reviewer.require("kms:ListKeys", "*")?;
    let (text, sees_aliases) = (input.text.trim(), reviewer.may_in_account("kms:ListAliases", "*"));
    let by_name = find_by_id(reviewer, text).map(Ok).or_else(|| {
        sees_aliases.then(|| find_by_alias(reviewer.view, reviewer.account, text, &input.marker))?
    });
    let (places, part) = match by_name {
        Some(places) => (places?, String::new()),
        None => (
            all_keys(reviewer.view, reviewer.account, sees_aliases, &input.marker)?,
            text.to_lowercase(),
        ),
    };
    let (mut page, mut places) = (KeyPage::default(), places.enumerate().peekable());
    while let Some((count, (marker, key))) = places.next() {
        page.keys.extend(key.and_then(|key| summary_if_matches(reviewer, key, input, &part)));
        if page.keys.len() == PAGE_KEYS || count == MAX_SEARCHED || reviewer.is_at_limit() {
            page.next_marker = places.peek().map(|_| marker);
            break;
        }
    }
    Ok(page)
}

fn find_by_id<'v>(reviewer: &Reviewer<'v>, text: &str) -> Option<Places<'v>> {
    let id = text.parse::<KeyId>().or_else(|_| text.parse::<KeyArn>().map(|arn| arn.id)).ok()?;
    let key = reviewer.view.key(&id).filter(|key| key.account == reviewer.account);
    Some(Box::new(std::iter::once((String::new(), key))))
}

/// Returns `None` if no alias begins with the text.
fn find_by_alias<'v>(
    view: &'v View,
    account: AccountId,
    text: &str,
    marker: &str,
) -> Option<Result<Places<'v>, Fault>> {
    let start = format!("{ALIAS_PREFIX}{}", text.strip_prefix(ALIAS_PREFIX).unwrap_or(text));
    let start: AliasName = start.parse().ok()?;
    let exact = view.alias(account, &start);
    let longer = view.aliases_of(account, Some(&start)).next();
    exact.or(longer.filter(|alias| alias.name.as_str().starts_with(start.as_str())))?;
    Some(parse_marker::<AliasName>(marker).map(|after| {
        let rest = view.aliases_of(account, Some(after.as_ref().unwrap_or(&start)));
        let aliases = exact.filter(|_| after.is_none()).into_iter().chain(rest);
        let has_start = move |name: &AliasName| name.as_str().starts_with(start.as_str());
        let is_in_range = has_start.clone();
        let places = aliases.take_while(move |alias| is_in_range(&alias.name)).map(move |alias| {
            let is_first =
                view.aliases_of_key(alias.target).find(|name| has_start(name)) == Some(&alias.name);
            (alias.name.to_string(), view.key(&alias.target).filter(|_| is_first))
        });
        Box::new(places) as Places<'v>
    }))
}

fn all_keys<'v>(
    view: &'v View,
    account: AccountId,
    sees_aliases: bool,
    marker: &str,
) -> Result<Places<'v>, Fault> {
    let (after_alias, after_key) = match marker.starts_with(ALIAS_PREFIX) {
        true => (parse_marker::<AliasName>(marker)?, None),
        false => (None, parse_marker::<KeyId>(marker)?),
    };
    let aliases = (sees_aliases && after_key.is_none())
        .then(|| view.aliases_of(account, after_alias.as_ref()));
    let named = aliases.into_iter().flatten().map(move |alias| {
        let is_first = view.aliases_of_key(alias.target).next() == Some(&alias.name);
        (alias.name.to_string(), view.key(&alias.target).filter(|_| is_first))
    });
    let others = view.keys_of(account, after_key).map(move |key| {
        let was_listed = sees_aliases && view.aliases_of_key(key.id).next().is_some();
        (key.id.to_string(), Some(key).filter(|_| !was_listed))
    });
    Ok(Box::new(named.chain(others)))
}

/// A key matches only by what the caller may see of it.
fn summary_if_matches(
    reviewer: &Reviewer<'_>,
    key: &Arc<Key>,
    input: &SearchKeys,
    part: &str,
) -> Option<KeySummary> {
    let has_part = |text: &str| text.to_lowercase().contains(part);
    let is = |wanted: &str, value: &str| wanted.is_empty() || wanted == value;
    let is_found = part.is_empty()
        || key.id.to_string().starts_with(part)
        || (reviewer.view.aliases_of_key(key.id).any(|name| has_part(name.as_str()))
            && reviewer.may_in_account("kms:ListAliases", "*"))
        || (has_part(&key.description) && reviewer.may("kms:DescribeKey", key))
        || (key.tags.iter().any(|(name, value)| has_part(&format!("{name}={value}")))
            && reviewer.may("kms:ListResourceTags", key));
    let fits = is(&input.state, key.state.as_str()) && is(&input.usage, key.usage.as_str());
    let has_filter = !input.state.is_empty() || !input.usage.is_empty();
    (is_found && fits)
        .then(|| summarise(reviewer, key))
        .filter(|summary| !has_filter || summary.metadata.is_some())
}
