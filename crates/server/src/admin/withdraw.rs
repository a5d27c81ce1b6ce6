//! The admin call that withdraws a public key from its account's published JWK Set.

use keystead_admin_api::proto::WithdrawKeyResponse;
use keystead_audit::Parameters;
use keystead_kms::published_keys;
use keystead_region::error::RegionError;
use keystead_region::region::RegionServer;
use keystead_state::View;
use keystead_state::proto::{DeleteAlias, Reason, command};
use keystead_types::{AccountId, KeyArn};
use tonic::Status;

use super::break_glass::parse_key_id;
use super::errors::failed_precondition;

/// Calls `record` to write the audit record, then deletes the aliases that publish the key.
pub(super) async fn withdraw_key(
    region: &RegionServer,
    view: &View,
    key: &str,
    record: impl FnOnce(AccountId, Parameters) -> Result<(), Status>,
) -> Result<WithdrawKeyResponse, Status> {
    let id = parse_key_id(key)?;
    let is_named = |account| {
        let arn = key.parse::<KeyArn>().ok();
        arn.is_none_or(|arn| arn.account == account && arn.region == *region.name())
    };
    let account = view.key(&id).map(|found| found.account).filter(|account| is_named(*account));
    let account = account.ok_or_else(|| Status::not_found(format!("no key {key}")))?;
    let names = view.aliases_of_key(id).filter(|name| published_keys::is_jwks_alias(name));
    let aliases: Vec<String> = names.map(ToString::to_string).collect();
    let parameters = Parameters::new().text("keyId", &Some(id.to_string()));
    record(account, parameters.text_list("aliasNames", &aliases))?;
    for name in &aliases {
        let delete = DeleteAlias { account: account.number(), name: name.clone() };
        match region.propose_system_checked(command::Operation::DeleteAlias(delete)).await {
            // Another caller may have deleted the alias in the meantime.
            Ok(()) | Err(RegionError::Rejected(Reason::AliasNotFound)) => {}
            Err(error) => return Err(failed_precondition(error)),
        }
    }
    Ok(WithdrawKeyResponse { aliases })
}
