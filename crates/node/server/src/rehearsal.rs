//! RehearseKey: says whether the calls that set up a key would fail. It needs the rights of these calls.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use keystead_api::{Error, ErrorCode, messages};
use keystead_audit::{Event, Parameters};
use keystead_auth::caller::Caller;
use keystead_auth::context::RequestContext;
use keystead_auth::json_service::{self, Fault, Responder};
use keystead_auth::pipeline::{Failure, Reply};
use keystead_kms::rehearsal::Rehearsal;
use keystead_policy::{Document, Kind, NamedPrincipal};
use keystead_review_api::{Refusal, RehearseKey, Rehearsed};
use keystead_state_machine::View;
use keystead_types::JsonOperation;

use crate::served_region::ServedRegion;

const MAX_BODY_KIB: usize = 512;
const MAX_CHANGES: usize = 128;
const MAX_RECORDED_BYTES: usize = 512;

impl ServedRegion {
    pub(crate) fn invoke_rehearsal<'a>(
        &'a self,
        request: &'a RequestContext,
        body: Bytes,
    ) -> BoxFuture<'a, Reply<Bytes, Fault>> {
        Box::pin(async move {
            let handler = Handler { served: self, request, body };
            self.json_request(request).read(RehearseKey::DECLARATION, &handler).await
        })
    }
}

struct Handler<'a> {
    served: &'a ServedRegion,
    request: &'a RequestContext,
    body: Bytes,
}

impl Responder for Handler<'_> {
    const RUNS_OTHER_REQUESTS: bool = true;

    async fn respond(
        &self,
        view: Arc<View>,
        caller: Caller,
        event: &mut Event,
    ) -> Result<Bytes, Failure<Fault>> {
        let input = self.decode()?;
        let mut rehearsal =
            Rehearsal { kms: &self.served.kms, request: self.request, caller, view };
        let key_id = &input.key_id[..input.key_id.floor_char_boundary(MAX_RECORDED_BYTES)];
        event.set_parameters(Parameters::new().text_if_any("keyId", key_id));
        let most = self.served.server.settings.quotas.resources.keys_per_account;
        let room = most.saturating_sub(
            rehearsal.view.customer_key_count(rehearsal.caller.principal.account()),
        );
        let answer = match rehearse(&mut rehearsal, &input).await {
            Ok(()) => {
                Rehearsed { refusal: None, room_for_keys: input.create.as_ref().map(|_| room) }
            }
            Err((_, Failure::Stale)) => return Err(Failure::Stale),
            Err((_, Failure::Error(error))) if is_temporary(&error) => {
                return Err(Fault::from(error).into());
            }
            Err((operation, Failure::Error(error))) => {
                let refusal = describe(operation, &error, &input, &rehearsal.view);
                event.set_response(Parameters::new().text_if_any("refusal", &refusal.code));
                Rehearsed { refusal: Some(refusal), room_for_keys: None }
            }
        };
        Ok(serde_json::to_vec(&answer).map_err(|_| Fault::from(messages::internal()))?.into())
    }
}

impl Handler<'_> {
    fn decode(&self) -> Result<RehearseKey, Fault> {
        let input: RehearseKey =
            json_service::decode_request(self.request, &self.body, MAX_BODY_KIB)?;
        if input.changes.len() > MAX_CHANGES {
            let text = format!("A rehearsal has at most {MAX_CHANGES} changes.");
            return Err(Fault::new("ValidationException", text));
        }
        Ok(input)
    }
}

/// A failure comes with the name of its operation.
async fn rehearse<'a>(
    rehearsal: &mut Rehearsal<'_>,
    input: &'a RehearseKey,
) -> Result<(), (&'a str, Failure)> {
    let key_id = match &input.create {
        Some(create) => rehearsal.create_key(create).await.map_err(|why| ("CreateKey", why))?,
        None => input.key_id.clone(),
    };
    for change in &input.changes {
        tokio::task::yield_now().await;
        let (operation, input) = (change.operation.as_str(), change.input_for(&key_id));
        rehearsal.change_key(operation, &input).await.map_err(|why| (operation, why))?;
    }
    Ok(())
}

fn is_temporary(error: &Error) -> bool {
    error.http_status() >= 500 || error.code() == ErrorCode::ThrottlingException
}

fn describe(operation: &str, error: &Error, input: &RehearseKey, view: &View) -> Refusal {
    let mut message = error.message_or_fallback().to_owned();
    if error.message() == messages::invalid_policy_principal().message()
        && let Some(policy) = input.create.as_ref().and_then(|create| create["Policy"].as_str())
    {
        message = format!("{message} These must exist here: {}", unknown_principals(view, policy));
    }
    Refusal { operation: operation.to_owned(), code: error.code().to_string(), message }
}

fn unknown_principals(view: &View, policy: &str) -> String {
    let document = Document::parse(Kind::Key, policy).ok();
    let unknown =
        document.iter().flat_map(Document::principals).filter(|named| !view.has_principal(named));
    let names = unknown.filter_map(|named| match named {
        NamedPrincipal::Account(account) => Some(format!("the account {account}")),
        NamedPrincipal::Arn(name)
        | NamedPrincipal::UniqueId(name)
        | NamedPrincipal::CanonicalUser(name) => Some(name.clone()),
        _ => None,
    });
    Vec::from_iter(BTreeSet::from_iter(names)).join(", ")
}
