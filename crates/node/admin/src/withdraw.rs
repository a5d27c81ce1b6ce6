//! The admin call that withdraws a public key from its account's published JWK Set.

use keystead_admin_api::proto::WithdrawKeyResponse;
use keystead_audit::Parameters;
use keystead_kms::published_keys;
use keystead_region::change_record::ChangeRecord;
use keystead_region::error::RegionError;
use keystead_region::region::RegionServer;
use keystead_state_machine::View;
use keystead_state_machine::proto::{DeleteAlias, Reason, command};
use keystead_types::KeyArn;
use tonic::Status;

use crate::audited::concerns_account;
use crate::break_glass::parse_key_id;
use crate::errors::change_failed;

/// Deletes the aliases that publish the key.
pub(crate) async fn withdraw_key(
    region: &RegionServer,
    view: &View,
    key: &str,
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
    concerns_account(account);
    let parameters =
        Parameters::new().text("keyId", &Some(id.to_string())).text_list("aliasNames", &aliases);
    ChangeRecord::describe_current(|event| event.set_parameters(parameters));
    for name in &aliases {
        let delete = DeleteAlias { account: account.number(), name: name.clone() };
        match region.propose_system_checked(command::Operation::DeleteAlias(delete)).await {
            // Another caller may have deleted the alias in the meantime.
            Ok(()) | Err(RegionError::Rejected(Reason::AliasNotFound)) => {}
            Err(error) => return Err(change_failed(error)),
        }
    }
    Ok(WithdrawKeyResponse { aliases })
}
