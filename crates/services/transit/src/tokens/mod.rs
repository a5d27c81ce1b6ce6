//! The token of a request, and the routes below `auth/token`.

mod creation;
mod description;
pub(crate) mod login;
mod renewal;
pub(crate) mod target;

use keystead_audit::{Event, Parameters};
use keystead_auth::caller::Caller;
use keystead_auth::credentials::{AuthenticationError, Credentials};
use keystead_crypto::bearer_token;
use keystead_state_machine::View;
use keystead_state_machine::proto::RevokeToken;

use self::creation::NewToken;
use self::target::{Found, Target};
use crate::call::{Call, Output};
use crate::change::{self, invalid};
use crate::fault::Fault;
use crate::fields::Fields;
use crate::parameters;
use crate::verb::{Verb, wrong_method};

pub(crate) fn credentials(token: &str) -> Credentials {
    match bearer_token::split_access_key(token) {
        Some((id, proof)) => {
            Credentials::LastingToken { id: id.to_owned(), proof: proof.to_owned().into() }
        }
        None if bearer_token::is_timed(token) => {
            Credentials::Invalid(AuthenticationError::unrecognised_client(
                "A timed token works only over gRPC. `keystead credentials token` prints a token \
                 for Vault's API.",
            ))
        }
        None => match Credentials::from_token(token, None, None) {
            // A session token alone is no secret: each presigned URL has it.
            session @ Credentials::SessionToken { proof: Some(_), .. } => session,
            _ => Credentials::Invalid(AuthenticationError::unrecognised_client(
                "The request has no token of Keystead. `keystead credentials token` prints one.",
            )),
        },
    }
}

pub(crate) enum TokenRequest {
    Create(Box<NewToken>),
    LookUp(Target),
    /// With the seconds that the caller asks for.
    Renew(Target, Option<u64>),
    Revoke(Target),
}

impl TokenRequest {
    pub fn read(verb: Verb, route: &str, fields: &mut Fields) -> Result<Self, Fault> {
        let (action, whose) = route.split_once('-').unwrap_or((route, ""));
        let request = match (action, whose) {
            ("create", "") => Self::Create(Box::new(NewToken::read(fields.take())?)),
            ("lookup", "" | "self" | "accessor") => Self::LookUp(Target::read(whose, fields)?),
            ("renew", "" | "self" | "accessor") => {
                let given: parameters::RenewToken = fields.take();
                // Release 0.4.0 took any value, and the reply has the token's real lifetime.
                let seconds = given.increment.seconds().unwrap_or_else(|fault| {
                    fields.warn(format!("{}, so this value has no effect", fault.message));
                    None
                });
                Self::Renew(Target::read(whose, fields)?, seconds)
            }
            ("revoke", "" | "self" | "accessor") => Self::Revoke(Target::read(whose, fields)?),
            ("create" | "revoke", "orphan") => {
                return Err(Fault::invalid(
                    "this route is not supported: a token always expires or is revoked with its \
                     parent",
                ));
            }
            ("accessors", "") => {
                return Err(Fault::invalid(
                    "listing tokens is not supported: search the audit trail for CreateToken",
                ));
            }
            _ => return Err(Fault::new(404, "unsupported path")),
        };
        match request {
            Self::Create(_) | Self::Revoke(_) if verb != Verb::Write => Err(wrong_method()),
            request => Ok(request),
        }
    }

    /// `own` is the caller's token.
    pub async fn run(self, call: &Call<'_>, own: &str) -> Result<Output, Fault> {
        match self {
            Self::Create(new) => new.create(call).await,
            Self::LookUp(target) => description::look_up(call, &target, own).await,
            Self::Renew(target, seconds) => renewal::renew(call, (&target, own), seconds).await,
            Self::Revoke(target) => revoke(call, &target).await,
        }
    }
}

async fn revoke(call: &Call<'_>, target: &Target) -> Result<Output, Fault> {
    let context = call.context_for_record()?;
    let plan = |caller: &Caller, view: &View, event: &mut Event| {
        let accessor = match target.find(call, (caller, view), context.now(view))? {
            Found::Stored(token) => token.accessor.clone(),
            // A renewal on a node with an earlier clock could still extend it.
            Found::Ended(accessor) if view.tokens().get(&accessor).is_some() => accessor,
            Found::Ended(_) => return Ok((None, Output::None)),
            Found::Unstored => {
                return Err(invalid(
                    "only a token from a login or from auth/token/create can be revoked here, and \
                     no login from before the upgrade from 0.4.0; for this one, deactivate its \
                     access key, or run `keystead account revoke-sessions`",
                ));
            }
        };
        event.set_parameters(name_token(&accessor));
        Ok((Some(RevokeToken { accessor }.into()), Output::None))
    };
    change::run(call.services, &context, "RevokeToken", &plan).await
}

/// A search of the audit trail finds a record by this parameter.
fn name_token(accessor: &str) -> Parameters {
    Parameters::new().text_if_any("accessKeyId", accessor)
}
