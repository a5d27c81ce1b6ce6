//! ListAliases: lists the aliases of the caller's account, or of one key.

use keystead_api::{Error, kms, messages};
use keystead_auth::pending_managed_key::predefined_aliases;
use keystead_auth::resolve::Resolver;
use keystead_auth::resource::ResolvedTarget;
use keystead_policy::action;
use keystead_region::{convert, paging};
use keystead_state_machine::Alias;
use keystead_types::{AliasArn, AliasName, KeyId};

use super::{Call, Failure, Operation, Parameters, Plan, Rules, Target};

pub struct ListAliases;

impl Operation for ListAliases {
    type Input = kms::ListAliasesRequest;
    type Output = kms::ListAliasesResponse;

    const NAME: &'static str = "ListAliases";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::ANY_STATE;

    fn prepare(_: &Self::Input) -> (Self, Plan<'_>) {
        (Self, Plan::new([Target::account(action!("kms:ListAliases"))]))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = input.key_id.as_deref().map(|key| resolve_key_id(call, key)).transpose()?;
        let argument = key.map(|key| key.to_string());
        let list = call.paginator(Self::NAME, &[argument.as_deref()]);
        let after: Option<AliasName> = list.decode_marker(input.marker.as_deref())?;
        let page = list.page(
            paging::page_limit(input.limit, 50, 100),
            matching_aliases(call, key, after.as_ref()),
            |listed| listed.name().to_string(),
            |listed| to_list_entry(call, &listed),
        )?;
        Ok(kms::ListAliasesResponse {
            aliases: page.items,
            truncated: Some(page.next_marker.is_some()),
            next_marker: page.next_marker,
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .number("limit", input.limit)
            .text("marker", &input.marker)
    }
}

/// An existing alias, or the predefined alias of an AWS managed key that does not exist yet.
enum ListedAlias<'a> {
    Alias(&'a Alias),
    Predefined(AliasName),
}

impl ListedAlias<'_> {
    fn name(&self) -> &AliasName {
        match self {
            Self::Alias(alias) => &alias.name,
            Self::Predefined(name) => name,
        }
    }
}

fn to_list_entry(call: &Call<'_>, listed: &ListedAlias<'_>) -> kms::AliasListEntry {
    let (region, account) = (call.region.name().clone(), call.account());
    let name = listed.name().clone();
    let named = kms::AliasListEntry {
        alias_name: Some(name.to_string()),
        alias_arn: Some(AliasArn { region, account, name }.to_string()),
        ..Default::default()
    };
    match listed {
        ListedAlias::Predefined(_) => named,
        ListedAlias::Alias(alias) => kms::AliasListEntry {
            target_key_id: Some(alias.target.to_string()),
            creation_date: Some(convert::to_timestamp(alias.created)),
            last_updated_date: Some(convert::to_timestamp(alias.updated)),
            ..named
        },
    }
}

/// Resolves a key of the caller's account. Checks no key policy: ListAliases does not depend on it.
fn resolve_key_id(call: &Call<'_>, reference: &str) -> Result<KeyId, Error> {
    let (view, region, account, now) = (&call.view, call.region, call.account(), call.now());
    let resolver = Resolver { view, region, account, via_service: false, now };
    let resource =
        resolver.resolve(Target::key_id_or_arn(reference, action!("kms:ListAliases")))?;
    match &resource.resolved_target {
        ResolvedTarget::Key(key) if key.account == account => Ok(key.id),
        ResolvedTarget::NotFound(error) => Err(error.clone()),
        _ => Err(messages::key_not_found(resource.display_name().unwrap_or_default())),
    }
}

/// Returns the aliases of `key`, or all aliases of the account if `key` is `None`.
fn matching_aliases<'a>(
    call: &'a Call<'_>,
    key: Option<KeyId>,
    after: Option<&'a AliasName>,
) -> Box<dyn Iterator<Item = ListedAlias<'a>> + 'a> {
    let account = call.account();
    let is_later = move |name: &AliasName| after.is_none_or(|last| name > last);
    match key {
        None => Box::new(own_and_predefined_aliases(call, after)),
        Some(key) => Box::new(
            call.view
                .aliases_of_key(key)
                .filter(move |name| is_later(name))
                .filter_map(move |name| call.view.alias(account, name))
                .map(ListedAlias::Alias),
        ),
    }
}

/// Merges the account's aliases with the predefined ones, sorted by name.
fn own_and_predefined_aliases<'a>(
    call: &'a Call<'_>,
    after: Option<&'a AliasName>,
) -> impl Iterator<Item = ListedAlias<'a>> + 'a {
    let account = call.account();
    let mut predefined = predefined_aliases()
        .filter(move |name| after.is_none_or(|last| name > last))
        .filter(move |name| call.view.alias(account, name).is_none())
        .peekable();
    let mut own = call.view.aliases_of(account, after).peekable();
    std::iter::from_fn(move || {
        let is_next =
            |name: &AliasName, alias: Option<&&Alias>| alias.is_none_or(|alias| *name < alias.name);
        match predefined.next_if(|name| is_next(name, own.peek())) {
            Some(name) => Some(ListedAlias::Predefined(name)),
            None => own.next().map(ListedAlias::Alias),
        }
    })
}
