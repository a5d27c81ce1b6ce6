//! ListRolesForWebIdentity: the roles that a person may choose from, or why there are none.
//!
//! It asks the code of AssumeRoleWithWebIdentity about each role, so the two cannot disagree.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use bytes::Bytes;
use keystead_api::messages;
use keystead_api::query::FaultCode;
use keystead_audit::{Event, Parameters};
use keystead_auth::audit_identity;
use keystead_auth::caller::Caller;
use keystead_auth::context::RequestContext;
use keystead_auth::json_service::{self, Fault};
use keystead_auth::pipeline::{Attempt, Failure, RequestHandler};
use keystead_auth::web_identity::{RefusedToken, SessionRequest, WebIdentity, WebIdentityContext};
use keystead_oidc::{AwsClaims, TokenError};
use keystead_region::region::RegionServer;
use keystead_review_api::sign_in::{
    AssumableRole, AssumableRoles, ListRolesForWebIdentity, SignInRefusal,
};
use keystead_state_machine::View;
use keystead_types::{AccountId, SessionName, UnixMillis};
use tokio::task::block_in_place;

use super::turns::Turns;

/// Sign-ins have their own turns, so that they never wait behind an inventory.
static TURNS: LazyLock<Turns> = LazyLock::new(Turns::for_this_machine);
/// A token has at most 20,000 bytes.
const MAX_BODY_KIB: usize = 64;
/// A refusal quotes at most this much of the token's claims.
const MAX_QUOTED_BYTES: usize = 1000;
/// Every token has these, so they say nothing about a missing role.
const STANDARD_CLAIMS: [&str; 3] = ["aud", "oaud", "sub"];

pub(super) struct Handler<'a> {
    pub region: &'a RegionServer,
    pub request: &'a RequestContext,
    pub body: Bytes,
}

impl RequestHandler for Handler<'_> {
    type Response = Bytes;
    type Fault = Fault;

    fn authenticate(&self, _: &View) -> Result<Option<Caller>, Fault> {
        Ok(None)
    }

    async fn execute(&self, attempt: Attempt, event: &mut Event) -> Result<Bytes, Failure<Fault>> {
        let roles = self.list(&attempt.view, event).await?;
        Ok(serde_json::to_vec(&roles).map_err(|_| Fault::from(messages::internal()))?.into())
    }
}

impl Handler<'_> {
    async fn list(&self, view: &View, event: &mut Event) -> Result<AssumableRoles, Fault> {
        let Self { region, request, body } = self;
        let invalid = |text| Fault::new("ValidationException", text);
        // The parser's own message could quote the token.
        let input: ListRolesForWebIdentity =
            json_service::decode_request(request, body, MAX_BODY_KIB).map_err(|_| {
                invalid("The input is Account, RoleSessionName and WebIdentityToken, in 64 KiB.")
            })?;
        let account: AccountId =
            input.account.parse().map_err(|_| invalid("Account must have 12 digits."))?;
        let session_name: SessionName = input.role_session_name.parse().map_err(|_| {
            invalid("RoleSessionName must have 2 to 64 letters, digits and characters of _+=,.@-")
        })?;
        event.set_parameters(Parameters::new().text_if_any("account", &input.account));
        region.settings.issuers.wait_for_key(&input.web_identity_token).await;
        let context = WebIdentityContext { region, view, request };
        let identity = WebIdentity::verify(&context, &input.web_identity_token, account)
            .map_err(|refused| refuse_token(refused, account, request.now(view)))?;
        let (provider, subject) = (identity.provider, &identity.claims.subject);
        audit_identity::set_web_identity(event, &identity);
        region.throttle.charge_sign_in(account, identity.issuer_and_subject())?;
        let _admitted = region.throttle.admit(account)?;
        if view.is_person_revoked(account, &provider.issuer, subject) {
            let text = format!("The subject {subject:?} is revoked in account {account}.");
            return Err(refusal(SignInRefusal::PersonRevoked, text));
        }
        if identity.predates_revocation(&context) {
            let text = "The provider's sign-in is from before the subject was revoked.";
            return Err(refusal(SignInRefusal::SignInPredatesRevocation, text));
        }
        let _turn = TURNS.take_for_person(account, identity.issuer_and_subject()).await?;
        let roles = block_in_place(|| assumable_roles(&context, &identity, &session_name))?;
        Ok(AssumableRoles { roles, region: region.name().to_string(), now: request.arrived_at.0 })
    }
}

fn refusal(kind: SignInRefusal, text: impl Into<String>) -> Fault {
    use SignInRefusal::*;
    match kind {
        UnknownIssuer | UnknownClient | IssuerKeysUnavailable | TokenNotCurrent | InvalidToken => {
            Fault::new(kind.code(), text)
        }
        PersonRevoked
        | SignInPredatesRevocation
        | IncompleteClaim
        | MissingClaim
        | NoMatchingRole => Fault::denial(kind.code(), text),
    }
}

fn refuse_token(refused: RefusedToken, account: AccountId, now: UnixMillis) -> Fault {
    match refused {
        RefusedToken::Invalid(why @ (TokenError::Expired | TokenError::TooEarly)) => {
            refusal(SignInRefusal::TokenNotCurrent, format!("{why} The cluster's time is {now}."))
        }
        RefusedToken::Invalid(why) => refusal(SignInRefusal::InvalidToken, why.to_string()),
        RefusedToken::UnknownIssuer(issuer) => refusal(
            SignInRefusal::UnknownIssuer,
            format!("Account {account} has no identity provider {}.", issuer.url()),
        ),
        RefusedToken::IssuerKeysMissing => refusal(
            SignInRefusal::IssuerKeysUnavailable,
            "The node could not fetch the keys with which the provider signs.",
        ),
        RefusedToken::UnknownAudience => refusal(
            SignInRefusal::UnknownClient,
            format!("The identity provider of account {account} does not list this client id."),
        ),
    }
}

fn assumable_roles(
    context: &WebIdentityContext<'_>,
    identity: &WebIdentity<'_>,
    session_name: &SessionName,
) -> Result<Vec<AssumableRole>, Fault> {
    let invalid = |text: &str| refusal(SignInRefusal::InvalidToken, text);
    let claims = AwsClaims::read(&identity.claims).map_err(|why| invalid(&why.to_string()))?;
    let claimed_name = identity.claimed_session_name().map_err(|why| invalid(why.message()))?;
    let session_name = claimed_name.unwrap_or_else(|| session_name.as_str().to_owned());
    let mut roles = Vec::new();
    for role in context.view.roles_of(identity.provider.account, None) {
        let arn = role.arn();
        if claims.allowed_roles.as_ref().is_some_and(|only| !only.contains(&arn.to_string())) {
            continue;
        }
        let request = SessionRequest {
            role: &arn,
            session_name: Some(session_name.clone()),
            duration_seconds: None,
            policy: None,
            policy_arns: &[],
        };
        match identity.assume_role(context, request, drop) {
            Ok(_) => roles.push(AssumableRole {
                arn: arn.to_string(),
                max_session_seconds: role.max_session_seconds,
            }),
            Err(fault) if fault.code() == FaultCode::AccessDenied => {}
            Err(fault) if fault.code() == FaultCode::InternalFailure => {
                return Err(messages::internal().into());
            }
            Err(fault) => return Err(invalid(fault.message())),
        }
    }
    if roles.is_empty() { Err(explain_no_role(context.view, identity, &claims)) } else { Ok(roles) }
}

/// Names the claims that the roles test, and the caller's own values. It reveals no role, and no
/// value that a role demands.
fn explain_no_role(view: &View, identity: &WebIdentity<'_>, claims: &AwsClaims) -> Fault {
    let (account, issuer) = (identity.provider.account, &identity.provider.issuer);
    let roles = view.roles_of(account, None);
    let keys: BTreeSet<_> =
        roles.flat_map(|role| role.trust_policy.document.context_keys()).collect();
    let of_token = identity.claims.condition_keys(&identity.audience);
    let (mut incomplete, mut missing, mut present) = (Vec::new(), Vec::new(), Vec::new());
    for key in &keys {
        let claim = issuer.claim_in_key(key).filter(|claim| !STANDARD_CLAIMS.contains(claim));
        let Some(claim) = claim else { continue };
        let values = of_token.values.iter().filter(|(name, _)| name == key);
        let values = Vec::from_iter(values.map(|(_, value)| value.as_str()));
        if of_token.unknown.contains(key) {
            incomplete.push(claim.to_owned());
        } else if values.is_empty() {
            missing.push(claim.to_owned());
        } else {
            present.push(format!("{claim}: {}", values.join(", ")));
        }
    }
    let (kind, reason) = if !incomplete.is_empty() {
        let claims = quoted(&incomplete);
        (SignInRefusal::IncompleteClaim, format!("The provider has left out the claim {claims}."))
    } else if present.is_empty() && !missing.is_empty() {
        (SignInRefusal::MissingClaim, format!("The token has no claim {}.", quoted(&missing)))
    } else {
        present.extend(missing.iter().map(|claim| format!("{claim}: none")));
        present.insert(0, format!("sub: {}", identity.claims.subject));
        (SignInRefusal::NoMatchingRole, format!("The token has {}.", quoted(&present)))
    };
    let mut text = format!("No role of account {account} trusts this token. {reason}");
    if !claims.tags.is_empty() || claims.source_identity.is_some() {
        text += " For the token's tags or source identity, a trust policy must also allow \
            sts:TagSession or sts:SetSourceIdentity.";
    }
    refusal(kind, text)
}

fn quoted(items: &[String]) -> String {
    let text = items.join("; ");
    if text.len() <= MAX_QUOTED_BYTES {
        return text;
    }
    format!("{}, and more", &text[..text.floor_char_boundary(MAX_QUOTED_BYTES)])
}
