//! Serves the review API: what the console shows about keys and about who may use them.

mod access;
mod assumable_roles;
pub mod explain;
mod explanation;
mod health;
mod inventory;
mod key_use_policies;
mod keys;
mod last_uses;
mod mistakes;
mod preview;
mod principals;
mod reachable_keys;
mod reviewer;
mod search;
mod stored_keys;
mod supposed_policies;
mod turns;
mod unused_access;

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use keystead_api::messages;
use keystead_audit::{Event, Parameters};
use keystead_auth::authorise::Authoriser;
use keystead_auth::caller::Caller;
use keystead_auth::conditions::{ConditionInputs, RequestSource};
use keystead_auth::context::RequestContext;
use keystead_auth::json_service::{self, Fault, Responder};
use keystead_auth::pipeline::{self, Failure, Reply};
use keystead_review_api as api;
use keystead_review_api::sign_in::ListRolesForWebIdentity;
use keystead_state_machine::View;
use keystead_types::json_operation::{Declaration, Work};
use keystead_types::{AccountId, JsonOperation};
use serde::Serialize;
use serde_json::Value;
use tokio::task::block_in_place;

use crate::readiness::Readiness;
use crate::review::explain::Explainer;
use crate::served_region::ServedRegion;
use reviewer::{Reviewer, TIME_LIMIT};
use turns::{Asker, Turn, Turns};

/// Enough for the largest key policy with every character escaped.
const MAX_BODY_KIB: usize = 512;
/// The members of an input that its audit record has, and how many of their bytes.
const RECORDED: [(&str, &str); 3] =
    [("keyId", "KeyId"), ("principal", "Principal"), ("action", "Action")];
const MAX_RECORDED_BYTES: usize = 512;
/// Most searches need no turn. One that takes longer begins again in its account's turn.
const QUICK_SEARCH: Duration = Duration::from_millis(30);

/// All Regions of a process share its processors.
static TURNS: LazyLock<Turns> = LazyLock::new(Turns::for_this_machine);

/// The health of the cluster, and the account that may see it.
#[derive(Clone, Copy)]
pub(crate) struct SharedHealth<'a> {
    pub readiness: &'a Arc<Readiness>,
    pub account: Option<AccountId>,
}

impl ServedRegion {
    /// Authenticates, throttles, authorises, executes and audits one call.
    pub(crate) fn invoke_review<'a>(
        &'a self,
        request: &'a RequestContext,
        operation: &'a str,
        body: Bytes,
        health: SharedHealth<'a>,
    ) -> BoxFuture<'a, Reply<Bytes, Fault>> {
        Box::pin(async move {
            let json_request = self.json_request(request);
            if operation == ListRolesForWebIdentity::NAME {
                let handler = assumable_roles::Handler { region: &self.server, request, body };
                let event = json_request.audit_event(&api::SERVICE, ListRolesForWebIdentity::NAME);
                return pipeline::run(&handler, &self.server, &self.audit, request, event).await;
            }
            let Some(operation) = Declaration::find(api::OPERATIONS, operation) else {
                return Err(json_request.reject(&api::SERVICE, Fault::unknown_operation()).await)
                    .into();
            };
            let handler = Handler { served: self, request, name: operation.name, body, health };
            json_request.read(operation, &handler).await
        })
    }
}

/// Answers an operator, who sees all that an account has.
pub async fn answer_operator(
    served: &ServedRegion,
    view: &View,
    account: AccountId,
    name: &str,
    body: &[u8],
) -> Result<Bytes, Fault> {
    let turn = take_turn_if_long(name, Asker::Operator).await?;
    let explainer = Explainer { region: &served.server, view };
    let answer =
        compute(name, || dispatch(&mut Reviewer::for_operator(explainer, account), name, body))?;
    drop(turn);
    answer.complete(served, account).await
}

/// An inventory keeps a processor busy for many seconds, so the requests for keys come before it.
fn compute<T: Send>(
    operation: &str,
    work: impl FnOnce() -> Result<T, Fault> + Send,
) -> Result<T, Fault> {
    match operation {
        api::ListInventory::NAME => wait_for_background(work)?,
        _ => block_in_place(work),
    }
}

fn wait_for_background<T: Send>(work: impl FnOnce() -> T + Send) -> Result<T, Fault> {
    keystead_background::block_at_low_priority(work).map_err(|_| messages::internal().into())
}

async fn take_turn_if_long(operation: &str, asker: Asker) -> Result<Option<Turn<'static>>, Fault> {
    let work = Declaration::find(api::OPERATIONS, operation).map(|known| known.work);
    if work != Some(Work::LongRead) {
        return Ok(None);
    }
    Ok(Some(TURNS.take(asker).await?))
}

struct Handler<'a> {
    served: &'a ServedRegion,
    request: &'a RequestContext,
    name: &'static str,
    body: Bytes,
    health: SharedHealth<'a>,
}

impl Responder for Handler<'_> {
    async fn respond(
        &self,
        view: Arc<View>,
        caller: Caller,
        event: &mut Event,
    ) -> Result<Bytes, Failure<Fault>> {
        Ok(self.answer(&view, &caller, event).await?)
    }
}

impl Handler<'_> {
    async fn answer(
        &self,
        view: &View,
        caller: &Caller,
        event: &mut Event,
    ) -> Result<Bytes, Fault> {
        let region = &*self.served.server;
        let principal = &caller.principal;
        if caller.via_service().is_some() {
            return Err(messages::access_denied_via_service(principal, "keystead:*").into());
        }
        let json = json_service::json_of(self.request, &self.body, MAX_BODY_KIB)?;
        event.set_parameters(recorded(&json_service::decode(&json, MAX_BODY_KIB)?));
        let asker = Asker::Account(principal.account());
        let review = |event: &mut Event, time_limit| {
            compute(self.name, || {
                let inputs = ConditionInputs {
                    view,
                    region: region.name(),
                    principal: Some(principal),
                    session: caller.session.as_deref(),
                    source: RequestSource::Request(self.request),
                };
                let rights = Authoriser::new(principal, inputs);
                let reviewer =
                    Reviewer::for_caller(Explainer { region, view }, principal, rights, event);
                let mut reviewer = reviewer.with_time_limit(time_limit);
                Ok((dispatch(&mut reviewer, self.name, &json)?, reviewer.is_late()))
            })
        };
        let is_search = self.name == api::SearchKeys::NAME;
        let mut turn = take_turn_if_long(self.name, asker).await?;
        let (mut answer, is_late) =
            review(event, if is_search { QUICK_SEARCH } else { TIME_LIMIT })?;
        if is_search && is_late {
            turn = Some(TURNS.take(asker).await?);
            (answer, _) = review(event, TIME_LIMIT)?;
        }
        drop(turn);
        let is_health_account = self.health.account == Some(principal.account());
        match answer {
            Answer::Caller(described) => to_json(&api::Caller {
                source_address: Some(self.request.client.address.to_string()),
                web_identity: principals::web_identity(view, caller),
                origin_issuer: caller.session.as_deref().and_then(principals::origin_issuer),
                is_health_account,
                ..*described
            }),
            Answer::ClusterHealth if is_health_account => {
                Ok(crate::health::of_cluster(self.health.readiness).await.encode().into())
            }
            answer => answer.complete(self.served, principal.account()).await,
        }
    }
}

fn recorded(input: &Value) -> Parameters {
    RECORDED.into_iter().fold(Parameters::new(), |parameters, (name, member)| {
        let text = input[member].as_str().unwrap_or_default();
        parameters.text_if_any(name, &text[..text.floor_char_boundary(MAX_RECORDED_BYTES)])
    })
}

/// The result of an operation. Most still lack the uses that only other members know.
enum Answer {
    Complete(Bytes),
    Caller(Box<api::Caller>),
    /// A policy allows the call. The node's settings decide whether it is answered.
    ClusterHealth,
    Keys(api::KeyPage),
    Key(Box<api::FoundKey>),
    Principals(api::Principals),
    KmipCertificates(api::stored_keys::KmipCertificates),
    Inventory(api::InventoryPage),
    UnusedAccess(api::UnusedAccessPage),
}

impl Answer {
    async fn complete(self, served: &ServedRegion, account: AccountId) -> Result<Bytes, Fault> {
        let region = &served.server;
        match self {
            Self::Complete(json) => Ok(json),
            Self::Caller(caller) => to_json(&caller),
            Self::ClusterHealth => Err(Fault::new(
                "AccessDeniedException",
                "Only the account that the node's setting health.account names can do this.",
            )),
            Self::Keys(mut page) => {
                last_uses::complete_page(region, &mut page).await;
                to_json(&page)
            }
            Self::Key(mut found) => {
                last_uses::complete_keys(region, found.key.as_mut().map(|key| &mut key.summary))
                    .await;
                to_json(&found)
            }
            Self::Principals(mut all) => {
                last_uses::complete_principals(region, account, &mut all).await;
                to_json(&all)
            }
            Self::KmipCertificates(mut all) => {
                last_uses::complete_kmip_certificates(region, account, &mut all).await;
                to_json(&all)
            }
            Self::Inventory(mut page) => {
                inventory::complete(region, &mut page).await;
                wait_for_background(move || to_json(&page))?
            }
            Self::UnusedAccess(mut page) => {
                unused_access::remove_users(served, account, &mut page).await;
                block_in_place(|| to_json(&page))
            }
        }
    }
}

fn dispatch(reviewer: &mut Reviewer<'_>, name: &str, body: &[u8]) -> Result<Answer, Fault> {
    match name {
        api::GetCaller::NAME => {
            run(reviewer, body, principals::caller).map(Box::new).map(Answer::Caller)
        }
        api::GetClusterHealth::NAME => {
            reviewer.require(api::action::GET_CLUSTER_HEALTH, "*").map(|()| Answer::ClusterHealth)
        }
        api::SearchKeys::NAME => run(reviewer, body, search::search).map(Answer::Keys),
        api::GetKeyDetails::NAME => {
            run(reviewer, body, keys::details).map(Box::new).map(Answer::Key)
        }
        api::ListKeyAliases::NAME => whole(run(reviewer, body, keys::aliases)),
        api::ListKeyAccess::NAME => whole(run(reviewer, body, access::list)),
        api::ListKeyUsePolicies::NAME => whole(run(reviewer, body, key_use_policies::list)),
        api::ExplainAccess::NAME => whole(run(reviewer, body, explanation::explain)),
        api::PreviewKeyPolicy::NAME => whole(run(reviewer, body, preview::of_policy)),
        api::PreviewKeyChange::NAME => whole(run(reviewer, body, preview::of_change)),
        api::ListPrincipals::NAME => run(reviewer, body, principals::list).map(Answer::Principals),
        api::ListReachableKeys::NAME => whole(run(reviewer, body, reachable_keys::list)),
        api::ListInventory::NAME => run(reviewer, body, inventory::list).map(Answer::Inventory),
        api::ListUnusedAccess::NAME => {
            run(reviewer, body, unused_access::list).map(Answer::UnusedAccess)
        }
        api::stored_keys::ListStoredKeys::NAME => whole(run(reviewer, body, stored_keys::list)),
        api::stored_keys::ListKmipCertificates::NAME => {
            run(reviewer, body, stored_keys::certificates).map(Answer::KmipCertificates)
        }
        api::GetNodeHealth::NAME if reviewer.is_operator() => {
            whole(run(reviewer, body, health::health))
        }
        _ => Err(Fault::new("AccessDeniedException", "Only operators can do this.")),
    }
}

fn run<O: JsonOperation>(
    reviewer: &mut Reviewer<'_>,
    body: &[u8],
    operation: fn(&mut Reviewer<'_>, &O) -> Result<O::Output, Fault>,
) -> Result<O::Output, Fault> {
    operation(reviewer, &json_service::decode(body, MAX_BODY_KIB)?)
}

fn whole(output: Result<impl Serialize, Fault>) -> Result<Answer, Fault> {
    to_json(&output?).map(Answer::Complete)
}

fn to_json(output: &impl Serialize) -> Result<Bytes, Fault> {
    Ok(serde_json::to_vec(output).map_err(|_| messages::internal())?.into())
}
