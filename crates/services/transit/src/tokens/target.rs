//! The token that a request is about, and whether the caller may manage it.

use std::sync::Arc;

use keystead_api::Error;
use keystead_auth::caller::Caller;
use keystead_auth::sessions::Session;
use keystead_auth::token_proof;
use keystead_crypto::bearer_token;
use keystead_state_machine::View;
use keystead_state_machine::proto::TokenRecord;
use keystead_types::{Principal, UnixMillis};

use crate::call::Call;
use crate::change::denied;
use crate::fault::Fault;
use crate::fields::Fields;
use crate::parameters;

pub(crate) enum Target {
    Own,
    /// Whoever has a token may manage it.
    Token(String),
    Accessor(String),
}

pub(super) enum Found<'v> {
    Stored(&'v TokenRecord),
    /// It has expired or was revoked. This is its accessor, because its record may remain.
    Ended(String),
    /// A lasting token, or a session of STS.
    Unstored,
}

impl Target {
    /// `whose` is the end of the route's name.
    pub(super) fn read(whose: &str, fields: &mut Fields) -> Result<Self, Fault> {
        let missing = |name| Fault::invalid(format!("missing {name}"));
        match whose {
            "self" => Ok(Self::Own),
            "accessor" => {
                let accessor = fields.take::<parameters::ByAccessor>().accessor.word()?;
                accessor.map(Self::Accessor).ok_or_else(|| missing("accessor"))
            }
            _ => {
                let token = fields.take::<parameters::ByToken>().token.word()?;
                token
                    .map(|token| Self::Token(token.trim().to_owned()))
                    .ok_or_else(|| missing("token"))
            }
        }
    }

    /// Returns the token for a reply. An accessor does not reveal it.
    pub(super) fn text<'t>(&'t self, own: &'t str) -> &'t str {
        match self {
            Self::Own => own,
            Self::Token(token) => token,
            Self::Accessor(_) => "",
        }
    }

    pub(super) fn find<'v>(
        &self,
        call: &Call<'_>,
        (caller, view): (&Caller, &'v View),
        now: UnixMillis,
    ) -> Result<Found<'v>, Error> {
        let stored = |accessor: &str| match view.tokens().live(accessor, now) {
            Some(token) => Found::Stored(token),
            None => Found::Ended(accessor.to_owned()),
        };
        match self {
            Self::Own => {
                let accessor = caller.session.as_deref().and_then(Session::stored_accessor);
                Ok(accessor.map_or(Found::Unstored, |accessor| stored(&accessor)))
            }
            Self::Token(token) if bearer_token::split_access_key(token).is_some() => {
                Ok(Found::Unstored)
            }
            Self::Token(token) => {
                let session = token_proof::open(call.services.region, token);
                let session =
                    Arc::new(session.ok_or_else(|| denied("bad token"))?).for_transit(view);
                Ok(match session.stored_accessor() {
                    None => Found::Unstored,
                    Some(accessor) if session.principal(view, now).is_err() => {
                        Found::Ended(accessor)
                    }
                    Some(accessor) => stored(&accessor),
                })
            }
            Self::Accessor(accessor) => match stored(accessor) {
                Found::Stored(token) if may_manage_token(caller, view, token) => {
                    Ok(Found::Stored(token))
                }
                _ => Err(denied(
                    "invalid accessor: no live token has it, or the caller is neither above that \
                     token nor the root of its account",
                )),
            },
        }
    }
}

/// An accessor is no secret: the audit trail shows it.
pub fn may_manage_token(caller: &Caller, view: &View, token: &TokenRecord) -> bool {
    // A child of the root must not be able to extend its parent.
    let is_root = matches!(caller.principal, Principal::Root(id) if id.number() == token.account)
        && caller.session.as_deref().and_then(Session::stored_accessor).is_none();
    let is_above = |own: &str| {
        view.tokens().with_ancestors(token).any(|one| one.accessor == own || one.issuer == own)
    };
    is_root || caller.access_key_id.as_ref().is_some_and(|own| is_above(own.as_str()))
}
