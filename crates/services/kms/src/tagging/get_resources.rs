//! GetResources: finds the keys of an account by their tags.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use keystead_audit::{Event, Parameters};
use keystead_auth::caller::Caller;
use keystead_auth::context::RequestContext;
use keystead_auth::json_service::{self, Fault, Responder};
use keystead_auth::pipeline::Failure;
use keystead_policy::action;
use keystead_region::paging::Paginator;
use keystead_state_machine::{Key, View};
use keystead_types::{AccountId, JsonOperation, KeyArn, KeyId};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::invalid;
use crate::service::Kms;

const MAX_BODY_KIB: usize = 128;
const MAX_PAGE_KEYS: usize = 100;
/// A page ends after it has looked at so many keys, even if it is empty.
const MAX_SEARCHED_KEYS: usize = 2000;

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all(deserialize = "PascalCase", serialize = "camelCase"))]
pub(super) struct GetResources {
    pagination_token: Option<String>,
    tag_filters: Vec<TagFilter>,
    resources_per_page: Option<usize>,
    tags_per_page: Option<usize>,
    resource_type_filters: Vec<String>,
    #[serde(rename(deserialize = "ResourceARNList", serialize = "resourceARNList"))]
    resource_arns: Vec<String>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all(deserialize = "PascalCase"))]
struct TagFilter {
    key: String,
    values: Vec<String>,
}

pub(super) struct Handler<'a> {
    pub kms: &'a Kms,
    pub request: &'a RequestContext,
    pub body: Bytes,
}

impl Responder for Handler<'_> {
    async fn respond(
        &self,
        view: Arc<View>,
        caller: Caller,
        event: &mut Event,
    ) -> Result<Bytes, Failure<Fault>> {
        Ok(self.answer(&view, &caller, event)?.to_string().into())
    }
}

impl Handler<'_> {
    fn answer(&self, view: &View, caller: &Caller, event: &mut Event) -> Result<Value, Fault> {
        let region = &*self.kms.region;
        let account = caller.principal.account();
        let input: GetResources =
            json_service::decode_request(self.request, &self.body, MAX_BODY_KIB)?;
        input.check()?;
        event.set_parameters(Parameters::from_message(&input));
        json_service::authorise(
            (region, view),
            (self.request, caller),
            action!("tag:GetResources"),
            event,
        )?;
        let (found, token) = match input.resource_arns.is_empty() {
            true => self.search(view, account, &input)?,
            false => (self.look_up(view, account, &input.resource_arns), String::new()),
        };
        let describe = |key: &&Key| {
            let arn = KeyArn { region: region.name().clone(), account, id: key.id };
            let tags: Vec<_> =
                key.tags.iter().map(|(key, value)| json!({ "Key": key, "Value": value })).collect();
            json!({ "ResourceARN": arn.to_string(), "Tags": tags })
        };
        let found: Vec<_> = found.iter().map(describe).collect();
        Ok(json!({ "PaginationToken": token, "ResourceTagMappingList": found }))
    }

    /// Returns a page of keys, and the token of the next page, which is empty after the last one.
    fn search<'v>(
        &self,
        view: &'v View,
        account: AccountId,
        input: &GetResources,
    ) -> Result<(Vec<&'v Key>, String), Fault> {
        let pages = Paginator::new(self.kms.region.keyring(), GetResources::NAME, account, &[]);
        let token = input.pagination_token.as_deref().filter(|token| !token.is_empty());
        let after: Option<KeyId> =
            pages.decode_marker(token).map_err(|_| invalid("PaginationToken is not valid."))?;
        let mut keys = view.keys_of(account, after).filter(|_| input.includes_keys()).peekable();
        let (mut found, mut last, mut tags) = (Vec::new(), None, 0);
        for _ in 0..MAX_SEARCHED_KEYS {
            let Some(key) = keys.peek() else { break };
            if input.matches(key) {
                tags += key.tags.len();
                let has_too_many_tags =
                    !found.is_empty() && input.tags_per_page.is_some_and(|most| tags > most);
                if has_too_many_tags
                    || found.len() == input.resources_per_page.unwrap_or(MAX_PAGE_KEYS)
                {
                    break;
                }
                found.push(&***key);
            }
            last = keys.next().map(|key| key.id.to_string());
        }
        let token = last.filter(|_| keys.peek().is_some()).map(|id| pages.encode_marker(&id));
        Ok((found, token.transpose()?.unwrap_or_default()))
    }

    fn look_up<'v>(&self, view: &'v View, account: AccountId, arns: &[String]) -> Vec<&'v Key> {
        let id_of = |text: &String| {
            let arn: KeyArn = text.parse().ok()?;
            (arn.account == account && arn.region == *self.kms.region.name()).then_some(arn.id)
        };
        let ids: BTreeSet<KeyId> = arns.iter().filter_map(id_of).collect();
        let keys = ids.iter().filter_map(|id| view.key(id)).map(|key| &**key);
        keys.filter(|key| key.account == account && !key.tags.is_empty()).collect()
    }
}

impl GetResources {
    fn check(&self) -> Result<(), Fault> {
        let has_filters = !self.tag_filters.is_empty() || !self.resource_type_filters.is_empty();
        let has_pages = self.resources_per_page.or(self.tags_per_page).is_some()
            || self.pagination_token.as_ref().is_some_and(|token| !token.is_empty());
        let is_wrong = |filter: &TagFilter| filter.key.is_empty() || filter.values.len() > 20;
        let problems = [
            (self.tag_filters.len() > 50, "TagFilters can have at most 50 keys."),
            (
                self.tag_filters.iter().any(is_wrong),
                "A tag filter needs a Key, and at most 20 Values.",
            ),
            (
                self.resource_arns.len() > MAX_PAGE_KEYS,
                "ResourceARNList can have at most 100 ARNs.",
            ),
            (
                self.resources_per_page.is_some_and(|count| !(1..=MAX_PAGE_KEYS).contains(&count)),
                "ResourcesPerPage must be from 1 to 100.",
            ),
            (
                self.tags_per_page.is_some_and(|count| !(100..=500).contains(&count)),
                "TagsPerPage must be from 100 to 500.",
            ),
            (
                !self.resource_arns.is_empty() && (has_filters || has_pages),
                "ResourceARNList cannot be used with filters or pagination.",
            ),
        ];
        problems.iter().find(|(holds, _)| *holds).map_or(Ok(()), |(_, text)| Err(invalid(text)))
    }

    fn includes_keys(&self) -> bool {
        let types = &self.resource_type_filters;
        types.is_empty() || types.iter().any(|name| name == "kms" || name == "kms:key")
    }

    /// Whether a key has tags, and for each filter one that fits.
    fn matches(&self, key: &Key) -> bool {
        let fits = |TagFilter { key: wanted, values }: &TagFilter| {
            let found = key.tags.iter().find(|(name, _)| name == wanted);
            found.is_some_and(|(_, value)| {
                values.is_empty() || values.iter().any(|one| one == value)
            })
        };
        !key.tags.is_empty() && self.tag_filters.iter().all(fits)
    }
}
