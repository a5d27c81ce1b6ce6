//! Shows a page as the role in its address, once the cluster has accepted the visitor's session.

use http::{Method, StatusCode};
use keystead_aws_client::error_code;
use keystead_background::spawn_for_request;
use keystead_cluster_client::{AccountAccess, Backend};
use keystead_review_api::{Caller, GetCaller};
use keystead_sign_in::{Cause, Cluster, Failure};

use super::command_line;
use super::context::Exchange;
use super::cookies::RoleSession;
use super::destination::{Destination, Role};
use super::entrance::{self, Message};
use crate::form::Form;
use crate::frame::COMMAND_LINE;
use crate::pages::{self, Site};
use crate::responses::Answer;

pub(super) async fn show(
    exchange: &mut Exchange<'_>,
    method: &Method,
    destination: Destination,
    form: &[u8],
) -> Answer {
    let role = &destination.role;
    if !exchange.shared.settings.accounts.contains(&role.account) {
        return entrance::no_such_page();
    }
    if destination.page.is_empty() {
        return Answer::Redirect(Destination::first_page(role.clone()).to_string());
    }
    // A form cannot be sent again after a sign-in.
    let is_get = method == Method::GET;
    let back = if is_get { destination.clone() } else { Destination::first_page(role.clone()) };
    let unsaved =
        || if is_get { String::new() } else { Form::parse(form).get("policy").to_owned() };
    let Some(session) = exchange.cookies.session(role) else {
        let advice = if is_get {
            ""
        } else {
            "Your session has expired or was revoked, so nothing was changed."
        };
        let invitation = entrance::invitation(exchange, Some(&back));
        return Message { advice, unsaved: &unsaved(), ..invitation }.show(StatusCode::FORBIDDEN);
    };
    let backend = backend(exchange, &session);
    let caller = match identify(exchange, &backend, role).await {
        Ok(Some(caller)) => caller,
        Ok(None) => {
            exchange.cookies.remove_session(role);
            exchange.cookies.remove_person();
            let advice = if is_get { "" } else { "Nothing was changed." };
            let invitation = entrance::invitation(exchange, Some(&back));
            let title = "Your session has expired or was revoked";
            let unsaved = &unsaved();
            let message = Message { title, advice, unsaved, ..invitation };
            return message.show(StatusCode::FORBIDDEN);
        }
        Err(failure) => {
            let links = vec![("Try again", back.to_string())];
            return entrance::failed_with_policy(exchange, &failure, links, &unsaved());
        }
    };
    exchange.is_signed_in = true;
    match (is_get, destination.page.as_str()) {
        (true, COMMAND_LINE) => command_line::show(exchange, &destination, &caller, &session),
        _ => show_page(exchange, (backend, caller), (is_get, destination.page), form).await,
    }
}

pub(super) fn backend(exchange: &Exchange<'_>, session: &RoleSession) -> Backend {
    let client = exchange.cluster().client(&session.region, &session.session.credentials);
    Backend { account: Some(AccountAccess::fixed(client)), operator: None }
}

/// Returns `None` unless the session is valid, and came from this console's provider and client. So
/// the console is no way in for other credentials, such as those that have leaked from a workload.
pub(super) async fn identify(
    exchange: &Exchange<'_>,
    backend: &Backend,
    role: &Role,
) -> Result<Option<Caller>, Failure> {
    let _turn = exchange.turn_for_identification().await;
    let caller = match backend.review(&GetCaller {}).await {
        Ok(caller) => caller,
        Err(error) if Cluster::has_session_ended(&error) => return Ok(None),
        Err(error) if error_code(&error) == Some("InvalidSignatureException") => {
            let text =
                format!("the cluster refuses the signature of the console's machine: {error:#}");
            return Err(Cause::WrongClock.because(text));
        }
        Err(error) => return Err(Cause::ClusterDown.because(format!("{error:#}"))),
    };
    let Some(seen) = &caller.source_address else {
        return Err(Cause::ClusterTooOld.because("it does not say where a session came from"));
    };
    let application = &exchange.shared.settings.application;
    let is_own = caller.web_identity.as_ref().is_some_and(|identity| {
        identity.issuer == application.issuer && identity.client_id == application.client_id
    });
    if !is_own || caller.arn.as_deref().and_then(Role::of_session_arn).as_ref() != Some(role) {
        return Ok(None);
    }
    if *seen != exchange.address.to_string() && exchange.shared.may_warn("address") {
        tracing::warn!(
            client = %exchange.address,
            seen,
            "policies and the audit trail do not see the address of the console's visitor; add the \
             seen address to the nodes' proxies.trusted, with proxies.forwarded = true"
        );
    }
    if exchange.has_untrusted_proxy && exchange.shared.may_warn("proxy") {
        tracing::warn!(
            proxy = %exchange.address,
            "the console takes a proxy for its visitor; if the proxy is yours, name it with --trusted-proxy"
        );
    }
    Ok(Some(caller))
}

async fn show_page(
    exchange: &mut Exchange<'_>,
    (backend, caller): (Backend, Caller),
    (is_get, page): (bool, String),
    form: &[u8],
) -> Answer {
    let shared = exchange.shared;
    let is_download = matches!(page.as_str(), "export" | "inventory");
    let queues = if is_download { &shared.downloads } else { &shared.pages };
    let subject = caller.web_identity.as_ref().map(|identity| identity.subject.as_str());
    let turn = queues.wait(subject.unwrap_or_default()).await;
    let (form, notice) = (Form::parse(form), exchange.cookies.take_notice());
    let endpoint = shared.settings.public_endpoint.clone();
    let site = Site::of_visitor(backend, caller, notice, shared.confirmations.clone(), endpoint);
    let work = async move {
        let answer = match is_get {
            true => pages::get(&site, &page, form).await,
            false => pages::post(&site, &page, form).await,
        };
        drop(turn);
        (answer, site.take_notice())
    };
    // A change of two calls must not stop between them when the browser gives up.
    let done = if is_get { Ok(work.await) } else { spawn_for_request(work).await };
    let Ok((answer, notice)) = done else {
        let advice = "Look whether the change took effect.";
        let message = Message { title: "The console has stopped", advice, ..Message::default() };
        return message.show(StatusCode::SERVICE_UNAVAILABLE);
    };
    if let Some(notice) = notice {
        exchange.cookies.set_notice(&notice);
    }
    answer
}
