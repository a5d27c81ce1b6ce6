//! The way to the identity provider and back, and the sign-out.
//!
//! The ID token is used within one request, and kept nowhere. So each role needs its own visit to the
//! provider, which asks for nothing while the person is signed in there.

use std::time::Duration;

use futures::future::join_all;
use http::StatusCode;
use keystead_aws_client::error_code;
use keystead_review_api::sign_in::AssumableRole;
use keystead_sign_in::{Attempt, Callback, Cause, Cluster, Failure, IdToken, Provider, Session};

use super::context::Exchange;
use super::cookies::{Purpose, RoleSession};
use super::destination::{Destination, Role};
use super::entrance::{self, Message, sign_in_link};
use super::visit;
use crate::form::{Form, link};
use crate::frame::{Notice, Tone};
use crate::responses::Answer;
use crate::text::Time;

/// A sign-out does not wait longer for the provider's own page.
const DISCOVERY_PATIENCE: Duration = Duration::from_secs(2);

/// A role that the visitor may assume, and the Region of its cluster.
struct Offer {
    role: Role,
    details: AssumableRole,
    region: String,
}

pub(super) async fn begin(exchange: &mut Exchange<'_>, form: &Form) -> Answer {
    let to = Destination::parse(form.get("to"));
    if to.is_none() && !form.get("to").is_empty() {
        let lines = vec!["A sign-in leads only to pages of this console.".to_owned()];
        let links = vec![("Sign in", sign_in_link(None))];
        let message =
            Message { title: "This link leads elsewhere", lines, links, ..Message::default() };
        return message.show(StatusCode::BAD_REQUEST);
    }
    let mut links = vec![("Try again", sign_in_link(to.as_ref()))];
    // Another site must not start or end a session without a click here.
    if exchange.is_from_other_site {
        return entrance::invitation(exchange, to.as_ref()).show(StatusCode::OK);
    }
    let purpose = Purpose { to, replaces: form.given("replace").is_some() };
    let started = match exchange.shared.providers.checked(&exchange.shared.settings).await {
        Ok((provider, doubt)) => new_attempt(exchange, &provider, &purpose).map(|url| (url, doubt)),
        Err(failure) => Err(failure),
    };
    match started {
        Ok((url, None)) => Answer::Redirect(url),
        // A firewall may treat the console's check differently from a browser.
        Ok((url, Some(doubt))) => {
            links.push(("Go to the provider anyway", url));
            entrance::failed(exchange, &doubt, links)
        }
        Err(failure) => entrance::failed(exchange, &failure, links),
    }
}

fn new_attempt(
    exchange: &mut Exchange<'_>,
    provider: &Provider,
    purpose: &Purpose,
) -> Result<String, Failure> {
    let settings = &exchange.shared.settings;
    let attempt =
        Attempt::new().map_err(|error| Cause::NotStartedHere.because(error.to_string()))?;
    let scope = settings.scope.clone().unwrap_or_else(|| provider.usual_scope());
    // With the hint, a provider does not ask again which of several accounts is meant.
    let person = exchange
        .cookies
        .person()
        .filter(|person| purpose.to.is_some() && !person.user_name.is_empty());
    let hint =
        Vec::from_iter(person.iter().map(|person| ("login_hint", person.user_name.as_str())));
    let url =
        provider.authorization_url(&attempt, (&settings.url.redirect_uri(), &scope), &hint)?;
    exchange.cookies.add_attempt(&attempt, purpose);
    Ok(url)
}

pub(super) async fn finish(exchange: &mut Exchange<'_>, query: &str) -> Answer {
    let mut purpose = Purpose::default();
    let finished = async {
        let callback = Callback::parse(query)?;
        let unknown = "this browser has no unfinished sign-in with this state; one lasts for 30 \
            minutes, and works once";
        let (attempt, wanted) = exchange
            .cookies
            .take_attempt(&callback)
            .ok_or(Cause::NotStartedHere.because(unknown))?;
        purpose = wanted;
        let _turn = exchange.turn_for_callback().await;
        let settings = &exchange.shared.settings;
        let (provider, _) = exchange.shared.providers.checked(settings).await?;
        let tokens = provider.redeem(&attempt, &callback, &settings.url.redirect_uri()).await?;
        let admitted = admit(exchange, &tokens.id_token, &purpose).await;
        admitted.map_err(|failure| provider.with_setting(failure))
    };
    match finished.await {
        Ok(path) => Answer::Redirect(path),
        // The Back button has led to the provider, which has repeated its answer.
        Err(Failure { cause: Cause::NotStartedHere, .. }) if has_signed_in(exchange) => {
            Answer::Redirect("/".to_owned())
        }
        Err(failure) => {
            let mut links = vec![("Sign in again", sign_in_link(purpose.to.as_ref()))];
            // The provider would otherwise sign the same account in again, without asking.
            if matches!(
                failure.cause,
                Cause::NoMatchingGroup
                    | Cause::MissingGroups
                    | Cause::Revoked
                    | Cause::SignedInTooEarly
            ) {
                links.extend(link_to_provider(exchange).await);
            }
            entrance::failed(exchange, &failure, links)
        }
    }
}

fn has_signed_in(exchange: &Exchange<'_>) -> bool {
    exchange.cookies.person().is_some()
}

/// Gives the browser its session, if the role is clear. Returns the path of the next page.
async fn admit(
    exchange: &mut Exchange<'_>,
    token: &IdToken,
    purpose: &Purpose,
) -> Result<String, Failure> {
    // Whatever follows, this person must not find the sessions of the one before.
    exchange.cookies.remove_person();
    replace_sessions(exchange, None, |old| old.subject == token.subject()).await;
    let offers = match offers(exchange, token).await {
        Ok(offers) => offers,
        Err(failure) => {
            if matches!(
                failure.cause,
                Cause::NoMatchingGroup | Cause::MissingGroups | Cause::Revoked
            ) {
                replace_sessions(exchange, None, |_| false).await;
            }
            return Err(failure);
        }
    };
    let to = purpose.to.as_ref();
    let chosen = match (to, &offers[..]) {
        (Some(to), _) => offers.iter().find(|offer| offer.role == to.role),
        (None, [only]) => Some(only),
        (None, _) => None,
    };
    let new = match chosen {
        Some(offer) if purpose.replaces || !has_session(exchange, token, &offer.role).await => {
            Some(assume(exchange, token, offer).await?)
        }
        _ => None,
    };
    let roles = Vec::from_iter(offers.iter().map(|offer| offer.role.clone()));
    replace_sessions(exchange, new, |old| roles.contains(&old.role)).await;
    exchange.cookies.set_person(token.user_name().unwrap_or_default(), &roles);
    Ok(match (chosen, to) {
        (Some(_), Some(to)) => to.to_string(),
        (Some(offer), None) => Destination::first_page(offer.role.clone()).to_string(),
        (None, to) => link("/", &[("to", &to.map(ToString::to_string).unwrap_or_default())]),
    })
}

async fn replace_sessions(
    exchange: &mut Exchange<'_>,
    new: Option<RoleSession>,
    stays: impl Fn(&RoleSession) -> bool,
) {
    let replaced = exchange.cookies.replace_sessions(new, stays);
    let remaining = end_sessions(exchange, &replaced).await;
    if !remaining.is_empty() {
        let notice =
            Notice { tone: Tone::Warning, text: remaining.join(" "), command: String::new() };
        exchange.cookies.set_notice(&notice);
    }
}

/// Whether the browser has a working session of this person. A terminal may be using it too.
async fn has_session(exchange: &Exchange<'_>, token: &IdToken, role: &Role) -> bool {
    let Some(session) = exchange.cookies.session(role) else { return false };
    let caller = visit::identify(exchange, &visit::backend(exchange, &session), role).await;
    let identity = caller.ok().flatten().and_then(|caller| caller.web_identity);
    identity.is_some_and(|identity| identity.subject == token.subject())
}

/// Returns the visitor's roles in all accounts: at least one.
async fn offers(exchange: &Exchange<'_>, token: &IdToken) -> Result<Vec<Offer>, Failure> {
    let (cluster, session_name) = (exchange.cluster(), token.session_name());
    let (mut offers, mut refusals) = (Vec::new(), Vec::new());
    for account in &exchange.shared.settings.accounts {
        match cluster.roles_of(*account, token, &session_name).await {
            Ok(found) => offers.extend(found.roles.into_iter().filter_map(|details| {
                let (role, region) = (Role::of_arn(&details.arn)?, found.region.clone());
                Some(Offer { role, details, region })
            })),
            // The list would be incomplete.
            Err(failure) if failure.cause.is_outage() || failure.cause == Cause::ClusterTooOld => {
                return Err(failure);
            }
            Err(refusal) => refusals.push(refusal),
        }
    }
    refusals.sort_by_key(|refusal| {
        matches!(refusal.cause, Cause::NotConnected | Cause::NoMatchingGroup)
    });
    match refusals.into_iter().next() {
        Some(refusal) if offers.is_empty() => Err(refusal),
        _ => Ok(offers),
    }
}

async fn assume(
    exchange: &Exchange<'_>,
    token: &IdToken,
    offer: &Offer,
) -> Result<RoleSession, Failure> {
    let mut request = exchange.cluster().role(&offer.details.arn);
    request.session_name = Some(token.session_name());
    request.duration_seconds = Some(offer.details.max_session_seconds);
    let session = request.assume(token.expose()).await.and_then(|found| Session::from_json(&found));
    let session = session.map_err(|error| match error_code(&error) {
        Some("AccessDenied") => Cause::NoMatchingGroup.because(format!("{error:#}")),
        _ => Cause::ClusterDown.because(format!("{error:#}")),
    })?;
    let (role, region, subject) =
        (offer.role.clone(), offer.region.clone(), token.subject().to_owned());
    let new = RoleSession { role, region, subject, session };
    if !new.fits_into_a_cookie() {
        let text = "the token has so many session tags that its session does not fit into a cookie";
        return Err(Cause::InvalidToken.because(text));
    }
    let (client, session) = (exchange.address, &new.session.credentials.access_key_id);
    tracing::info!(%client, subject = new.subject, role = %new.role, session, "a visitor signed in to the console");
    Ok(new)
}

/// Revokes sessions, and returns a sentence for each one that may still work.
async fn end_sessions(exchange: &Exchange<'_>, sessions: &[RoleSession]) -> Vec<String> {
    let cluster = &exchange.cluster();
    let ends = sessions.iter().map(|RoleSession { role, region, session, .. }| async move {
        let _turn = exchange.turn_for_identification().await;
        let error = cluster.end_session(region, &session.credentials).await.err()?;
        let (id, until) = (&session.credentials.access_key_id, session.expires.0.exact());
        let (name, why) = (&role.name, format!("{error:#}"));
        if exchange.shared.may_warn("sign-out") {
            tracing::warn!(%role, error = why, "the console could not revoke a session");
        }
        let text = format!("The session of the role {name} may work until {until} ({why}).");
        let advice = format!("An administrator can run `keystead credentials revoke {id}`.");
        Some(if Cluster::is_too_old(&error) { text } else { format!("{text} {advice}") })
    });
    join_all(ends).await.into_iter().flatten().collect()
}

async fn link_to_provider(exchange: &Exchange<'_>) -> Option<(&'static str, String)> {
    let checked = exchange.shared.providers.checked(&exchange.shared.settings);
    let (provider, _) = tokio::time::timeout(DISCOVERY_PATIENCE, checked).await.ok()?.ok()?;
    Some(("Sign out at the provider", provider.sign_out_url()?))
}

/// The cluster revokes the sessions, so a copy of a cookie stops working on every instance.
pub(super) async fn end(exchange: &mut Exchange<'_>) -> Answer {
    let sessions = exchange.cookies.sessions();
    let mut lines = end_sessions(exchange, &sessions).await;
    exchange.cookies.remove_all();
    let (status, title) = match lines.is_empty() {
        true => (StatusCode::OK, "You are signed out"),
        false => (StatusCode::SERVICE_UNAVAILABLE, "Only this browser is signed out"),
    };
    if lines.is_empty() && !sessions.is_empty() {
        lines.push(
            "This browser's sessions are revoked, also where you have pasted their credentials."
                .into(),
        );
    }
    let others = "Sessions from another browser, or from before this one was last closed, work \
        until they expire.";
    lines.push(others.into());
    let mut links = vec![("Sign in again", sign_in_link(None))];
    links.extend(link_to_provider(exchange).await);
    let advice = "You are still signed in at the identity provider. On a shared computer, sign \
        out there too.";
    Message { title, lines, advice, links, unsaved: "" }.show(status)
}
