//! The alias that a key gets in the change that creates it.

use keystead_api::{Error, ErrorCode, messages};
use keystead_auth::authorise::Authoriser;
use keystead_auth::resolve::Resolver;
use keystead_policy::{Action, action};
use keystead_region::region::RegionServer;
use keystead_state_machine::proto;
use keystead_types::KeyId;

use super::{Call, Outcome, Target, TargetName, enable_key_rotation};
use crate::propose;

const ACTION: Action = action!("kms:CreateAlias");

/// Adds the request's alias to the command, if the caller could call CreateAlias on the new key,
/// and EnableKeyRotation if the command has a period.
pub(super) fn add(call: &Call<'_>, id: KeyId, command: &mut proto::CreateKey) -> Result<(), Error> {
    let Some(name) = &call.request.new_alias else { return Ok(()) };
    let unnamed = propose::command(call, command.clone().into())?;
    let view = match RegionServer::preview(&call.view, &unnamed) {
        Some((view, Outcome::KeyCreated(_))) => view,
        Some((_, Outcome::Rejected(no))) => {
            return Err(propose::rejection_error(call, no.reason()));
        }
        _ => return Err(messages::internal()),
    };
    let (region, account, now, id) = (call.region, call.account(), call.now(), id.to_string());
    let resolver = Resolver { view: &view, region, account, via_service: false, now };
    let mut resources = vec![
        resolver.resolve(Target::new(TargetName::NewAlias(name.as_str()), ACTION))?,
        resolver.resolve(Target::key_id_or_arn(&id, ACTION))?,
    ];
    let days = Some(command.rotation_days).filter(|days| *days > 0);
    if let Some(days) = days {
        resources.push(resolver.resolve(enable_key_rotation::target(&id, days.into()))?);
    }
    let mut event = call.record.as_ref().ok_or_else(messages::internal)?.event();
    Authoriser::new(&call.caller.principal, call.condition_inputs())
        .check(&mut resources, &mut event)?;
    let parameters = event.request_parameters.take().unwrap_or_default();
    let days = days.and_then(|days| i32::try_from(days).ok());
    let parameters = parameters.number("rotationPeriodInDays", days);
    event.set_parameters(parameters.text_if_any("aliasName", name.as_str()));
    if call.view.alias(account, name).is_some() {
        return Err(taken());
    }
    command.alias = name.to_string();
    Ok(())
}

pub(super) fn taken() -> Error {
    Error::new(ErrorCode::AlreadyExistsException, "Another key has the alias.")
}
