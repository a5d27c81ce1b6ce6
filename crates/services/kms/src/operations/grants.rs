//! Helpers that the grant operations share.

use std::collections::BTreeMap;

use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_policy::NamedPrincipal;
use keystead_region::convert;
use keystead_state_machine::{Grant, GrantConstraints, GrantPrincipal, Pairs, proto};
use keystead_types::{AccountId, KeyArn, Principal};

use super::Call;

/// The maximum number of encryption context pairs in a grant constraint.
const MAX_CONSTRAINT_PAIRS: usize = 8;
const MAX_CONSTRAINT_VALUE_CHARS: usize = 384;

/// Finds the grant with this id. It must belong to the key that the request names.
pub(super) fn find_grant_on_key<'c>(call: &'c Call<'_>, id: &str) -> Result<&'c Grant, Error> {
    let key = call.key(0)?.id;
    let grant = id.parse().ok().and_then(|id| call.view.grant(&id));
    Ok(grant.filter(|grant| grant.key == key).ok_or_else(|| messages::grant_not_found(id))?)
}

/// Converts a grant to an entry of ListGrants or ListRetirableGrants.
pub(super) fn to_list_entry(call: &Call<'_>, grant: &Grant) -> kms::GrantListEntry {
    let account = call.view.key(&grant.key).map_or(grant.issuing_account, |key| key.account);
    let arn = KeyArn { region: call.region.name().clone(), account, id: grant.key };
    let mut entry = kms::GrantListEntry {
        key_id: Some(arn.to_string()),
        grant_id: Some(grant.id.to_string()),
        name: Some(grant.name.to_string()),
        creation_date: Some(convert::to_timestamp(grant.created)),
        issuing_account: Some(Principal::Root(grant.issuing_account).to_string()),
        operations: grant
            .operations
            .iter()
            .filter_map(|operation| kms::GrantOperation::from_text(operation.as_str()))
            .map(Into::into)
            .collect(),
        constraints: constraints_to_response(&grant.constraints),
        ..Default::default()
    };
    match display_principal(call, &grant.grantee) {
        (name, false) => entry.grantee_principal = Some(name),
        (name, true) => entry.grantee_service_principal = Some(name),
    }
    match grant.retiring_principal.as_ref().map(|retiring| display_principal(call, retiring)) {
        Some((name, false)) => entry.retiring_principal = Some(name),
        Some((name, true)) => entry.retiring_service_principal = Some(name),
        None => {}
    }
    entry
}

/// Returns a principal's name and whether it is a service. A user is shown by its current ARN, or
/// by its unique id if it was deleted.
pub(super) fn display_principal(call: &Call<'_>, principal: &GrantPrincipal) -> (String, bool) {
    match &principal.resolved {
        NamedPrincipal::UniqueId(id) => {
            let arn = call.view.principal_arn(id);
            (arn.map_or_else(|| id.clone(), |arn| arn.to_string()), false)
        }
        NamedPrincipal::Service(name) => (name.clone(), true),
        _ => (principal.name.to_string(), false),
    }
}

fn constraints_to_response(constraints: &GrantConstraints) -> Option<kms::GrantConstraints> {
    let GrantConstraints { context_equals, context_subset, source_arn } = constraints;
    if *constraints == GrantConstraints::default() {
        return None;
    }
    Some(kms::GrantConstraints {
        encryption_context_subset: context_subset.as_ref().map(Pairs::to_map).unwrap_or_default(),
        encryption_context_equals: context_equals.as_ref().map(Pairs::to_map).unwrap_or_default(),
        source_arn: source_arn.as_deref().map(str::to_owned),
    })
}

/// Returns whichever of two mutually exclusive parameters is set. Fails if both are set.
pub(super) fn at_most_one_of<'a>(
    one: Option<&'a str>,
    other: Option<&'a str>,
    one_name: &str,
    other_name: &str,
) -> Result<Option<&'a str>, Error> {
    if one.is_some() && other.is_some() {
        let text = format!("You cannot specify both {one_name} and {other_name}.");
        return Err(Error::new(ErrorCode::ValidationException, text));
    }
    Ok(one.or(other))
}

/// Normalises an ARN, account id or service name to the form that grants store.
pub(super) fn normalise_principal(name: &str, service: bool) -> Result<String, Error> {
    if service {
        return Ok(name.to_owned());
    }
    if let Ok(account) = name.parse::<AccountId>() {
        return Ok(Principal::Root(account).to_string());
    }
    match NamedPrincipal::parse_aws(name) {
        Ok(NamedPrincipal::Account(_) | NamedPrincipal::Arn(_)) => Ok(name.to_owned()),
        _ => Err(messages::invalid_arn(name)),
    }
}

/// Rejects oversized constraints, and encryption context constraints on non-symmetric keys.
pub(super) fn check_constraints(
    constraints: Option<&kms::GrantConstraints>,
    symmetric: bool,
) -> Result<(), Error> {
    let Some(constraints) = constraints else { return Ok(()) };
    let refused = |text: &'static str| Err(Error::new(ErrorCode::ValidationException, text));
    let contexts = [&constraints.encryption_context_equals, &constraints.encryption_context_subset];
    for context in contexts {
        if !context.is_empty() && !symmetric {
            return refused(
                "Encryption context constraints are valid only for symmetric encryption keys.",
            );
        }
        if context.len() > MAX_CONSTRAINT_PAIRS {
            return refused("A grant constraint can have at most 8 encryption context pairs.");
        }
        if context.values().any(|value| value.chars().count() > MAX_CONSTRAINT_VALUE_CHARS) {
            return refused("A value in a grant constraint can have at most 384 characters.");
        }
    }
    Ok(())
}

/// Converts an encryption context constraint for storage. An empty one means no constraint.
pub(super) fn encryption_context_record(
    pairs: &BTreeMap<String, String>,
) -> Option<proto::EncryptionContextRecord> {
    (!pairs.is_empty()).then(|| proto::EncryptionContextRecord { pairs: pairs.clone() })
}
