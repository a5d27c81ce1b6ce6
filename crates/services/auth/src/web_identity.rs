//! Verifies OIDC tokens and starts role sessions for their subjects.

use std::collections::BTreeSet;
use std::sync::Arc;

use keystead_api::query::{Fault, FaultCode, messages};
use keystead_api::{query as wire, sts};
use keystead_oidc::{AwsClaims, Claims, TokenError, UnverifiedToken};
use keystead_policy::{Action, Caller, Context, Verdict, action, condition};
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::PersonRecord;
use keystead_state_machine::{IAM_CONDITIONS_VERSION, OidcProvider, PEOPLE_VERSION, Role, View};
use keystead_types::{AccountId, IamArn, Issuer, Person, Principal, SessionName};

use crate::authorisation_query::Requester;
use crate::conditions::{ConditionInputs, RequestSource};
use crate::context::RequestContext;
use crate::resource::{RequestedName, ResolvedTarget, Resource};
use crate::role_session::{
    DEFAULT_DURATION_SECONDS, SET_SOURCE_IDENTITY_ACTION, SessionBuilder, TAG_SESSION_ACTION,
    TestedParameters, holder_and_principal, inline_policy, managed_policies, session_seconds,
    session_tags,
};
use crate::sessions::{Session, SessionClaims, SessionHolder, SessionOidcProvider, SessionOrigin};

const MAX_QUOTED_TAG_CHARS: usize = 128;
const ASSUME_ROLE_ACTION: Action = action!("sts:AssumeRoleWithWebIdentity");

/// The inputs for verifying an OIDC token, besides the token and the role.
#[derive(Clone, Copy)]
pub struct WebIdentityContext<'a> {
    pub region: &'a RegionServer,
    pub view: &'a View,
    pub request: &'a RequestContext,
}

impl WebIdentityContext<'_> {
    /// Starts a role session that serves a single request. This is for callers that send their OIDC
    /// token with every request. The session is named after the token's subject.
    pub fn start_session(self, token: &str, role: &IamArn) -> Result<Session, Fault> {
        let identity = WebIdentity::verify(&self, token, role.account)?;
        let request = SessionRequest {
            role,
            session_name: Some(identity.subject_session_name()),
            duration_seconds: None,
            policy: None,
            policy_arns: &[],
        };
        let (session, principal) = identity.assume_role(&self, request, |_| {})?;
        identity.record_sign_in(&self, &principal);
        Ok(session)
    }
}

/// What the holder of a token asks for.
pub struct SessionRequest<'a> {
    pub role: &'a IamArn,
    pub session_name: Option<String>,
    pub duration_seconds: Option<i32>,
    pub policy: Option<&'a str>,
    pub policy_arns: &'a [sts::PolicyDescriptorType],
}

/// Why a token identifies no caller.
pub enum RefusedToken {
    Invalid(TokenError),
    /// The account has no provider for this issuer.
    UnknownIssuer(Issuer),
    IssuerKeysMissing,
    /// The provider does not list the token's client id.
    UnknownAudience,
}

impl From<RefusedToken> for Fault {
    fn from(refused: RefusedToken) -> Self {
        match refused {
            RefusedToken::Invalid(TokenError::Expired) => messages::identity_token_expired(),
            RefusedToken::Invalid(why) => messages::invalid_identity_token(why),
            RefusedToken::UnknownIssuer(issuer) => messages::invalid_identity_token(format!(
                "No OpenIDConnect provider found in your account for {}",
                issuer.url()
            )),
            // SDKs retry this error.
            RefusedToken::IssuerKeysMissing => messages::issuer_keys_missing(),
            RefusedToken::UnknownAudience => {
                messages::invalid_identity_token("Incorrect token audience")
            }
        }
    }
}

/// A caller that an OIDC provider has authenticated.
pub struct WebIdentity<'a> {
    pub provider: &'a Arc<OidcProvider>,
    pub claims: Claims,
    /// The client id that the token was issued for.
    pub audience: String,
}

impl<'a> WebIdentity<'a> {
    /// Verifies a token. The account must have an OIDC provider for the token's issuer.
    pub fn verify(
        context: &WebIdentityContext<'a>,
        token: &str,
        account: AccountId,
    ) -> Result<Self, RefusedToken> {
        let token = UnverifiedToken::parse(token).map_err(RefusedToken::Invalid)?;
        let issuer = token.issuer().clone();
        let provider = context.view.oidc_provider_by_issuer(account, &issuer);
        let provider = provider.ok_or_else(|| RefusedToken::UnknownIssuer(issuer.clone()))?;
        let issuers = &context.region.settings.issuers;
        let keys = issuers.keys(&issuer).ok_or(RefusedToken::IssuerKeysMissing)?;
        let now = context.request.arrived_at;
        let verified = token.verify(&keys, now, context.request.now(context.view));
        let claims = verified.map_err(|why| match why {
            // The issuer may have a key that is not fetched yet.
            TokenError::UnknownKey if issuers.may_be_outdated(&issuer) => {
                RefusedToken::IssuerKeysMissing
            }
            other => RefusedToken::Invalid(other),
        })?;
        let audience = claims.matching_audience(&provider.client_ids);
        let audience = audience.ok_or(RefusedToken::UnknownAudience)?.to_owned();
        Ok(Self { provider, claims, audience })
    }

    /// Whether the person was revoked, and readmitted, after the sign-in that this token stems from.
    /// A thief of a refresh token could otherwise wait for the readmission.
    pub fn predates_revocation(&self, context: &WebIdentityContext<'_>) -> bool {
        let OidcProvider { account, issuer, .. } = &**self.provider;
        let revoked_at = context.view.person_valid_after(*account, issuer, &self.claims.subject);
        // After a revocation by a clock that was ahead, no new sign-in would be late enough.
        let revoked_at = revoked_at.filter(|time| *time <= context.request.arrived_at);
        revoked_at.is_some_and(|time| self.claims.is_authenticated_before(time))
    }

    /// Returns the issuer and the subject, which together identify the person.
    pub fn issuer_and_subject(&self) -> (&str, &str) {
        (self.provider.issuer.as_str(), &self.claims.subject)
    }

    pub fn person(&self) -> Person {
        Person {
            issuer: self.provider.issuer.url(),
            subject: self.claims.subject.clone(),
            name: self.claims.verified_name().unwrap_or_default().to_owned(),
        }
    }

    /// Notes that the person has got a session of this role. The next report of last uses stores it.
    pub fn record_sign_in(&self, context: &WebIdentityContext<'_>, session: &Principal) {
        let sign_in = PersonRecord::of_sign_in(
            self.provider.account,
            &self.provider.issuer,
            &self.claims.subject,
            self.claims.verified_name().unwrap_or_default(),
            session.role_id().unwrap_or_default(),
        );
        context.region.record_sign_in(context.view, sign_in, context.request.arrived_at);
    }

    /// Returns a session name for the token's subject.
    pub fn subject_session_name(&self) -> String {
        SessionName::fitting(&self.claims.subject)
    }

    /// Returns the session name that the token claims. For an invalid name it returns that of the
    /// subject, because replacing characters could give the name of another person.
    pub fn claimed_session_name(&self) -> Result<Option<String>, Fault> {
        let claims = AwsClaims::read(&self.claims).map_err(messages::invalid_identity_token)?;
        Ok(claims.session_name.map(|claimed| match claimed == SessionName::fitting(&claimed) {
            true => claimed,
            false => self.subject_session_name(),
        }))
    }

    /// Returns a new role session and its principal, if the role's trust policy allows the request.
    /// If the policy denies the request, calls `on_denial` with the reason.
    pub fn assume_role(
        &self,
        context: &WebIdentityContext<'_>,
        request: SessionRequest<'_>,
        on_denial: impl FnMut(String),
    ) -> Result<(Session, Principal), Fault> {
        let SessionRequest { role: arn, session_name, duration_seconds, policy, policy_arns } =
            request;
        let AwsClaims {
            allowed_roles,
            max_session_seconds,
            tags,
            transitive_tag_keys,
            source_identity,
            // The caller has chosen the name, with `claimed_session_name`.
            session_name: _,
        } = AwsClaims::read(&self.claims).map_err(messages::invalid_identity_token)?;
        if allowed_roles.as_ref().is_some_and(|roles| !roles.contains(&arn.to_string())) {
            let why = "The token is not for this role: see its claim https://aws.amazon.com/roles.";
            return Err(messages::invalid_identity_token(why));
        }
        // The claims have the same limits as the parameters of AssumeRole.
        let tag = |(key, value)| sts::Tag { key: Some(key), value: Some(value) };
        let claimed = sts::AssumeRoleRequest {
            role_arn: Some(arn.to_string()),
            role_session_name: session_name,
            tags: tags.into_iter().map(tag).collect(),
            transitive_tag_keys: transitive_tag_keys.into_iter().collect(),
            source_identity,
            ..Default::default()
        };
        claimed.tags.iter().try_for_each(validate_claimed_tag)?;
        wire::validate_message(&claimed)?;
        let tested = TestedParameters {
            session_name: claimed.role_session_name(),
            external_id: "",
            source_identity: claimed.source_identity(),
            tags: &claimed.tags,
            transitive_tag_keys: &claimed.transitive_tag_keys,
        };
        let tags = session_tags(tested.tags, tested.transitive_tag_keys, None)?;
        let is_role_in_token = allowed_roles.is_some();
        let role = authorise(context, self, tested, arn, is_role_in_token, on_denial)?;

        let mut seconds = duration_seconds.unwrap_or(DEFAULT_DURATION_SECONDS);
        if let Some(max_seconds) = max_session_seconds {
            seconds = seconds.min(max_seconds);
        }
        let seconds = session_seconds(Some(seconds), &role)?;
        let (holder, principal) = holder_and_principal(&role, tested.session_name)?;
        let session = Session {
            source_identity: tested.source_identity.to_owned(),
            inline_policy: inline_policy(policy)?,
            managed_policies: managed_policies(context.view, policy_arns, role.account)?,
            tags,
            ..build_session(context, self, holder, &role, seconds)?
        };
        Ok((session, principal))
    }
}

/// Returns the role if its trust policy allows this request. A missing role causes the same error
/// as a denial, so that callers cannot learn which roles exist.
fn authorise(
    context: &WebIdentityContext<'_>,
    identity: &WebIdentity<'_>,
    tested: TestedParameters<'_>,
    arn: &IamArn,
    is_role_in_token: bool,
    mut on_denial: impl FnMut(String),
) -> Result<Arc<Role>, Fault> {
    let view = context.view;
    let role = arn.role_name().and_then(|name| view.role_named(arn.account, name));
    let role = role.filter(|role| role.arn() == *arn);
    let suspended = view.account(arn.account).is_none_or(|account| account.suspended);
    let Some(role) = role.filter(|_| !suspended) else {
        return Err(messages::web_identity_denied(ASSUME_ROLE_ACTION.name()));
    };
    let provider = identity.provider.arn().to_string();
    let claims = identity.claims.condition_keys(&identity.audience);
    let condition_context = ConditionInputs {
        view,
        region: context.region.name(),
        principal: None,
        session: None,
        source: RequestSource::Request(context.request),
    };
    let requester = Requester::external(Caller::federated_provider(&provider), condition_context);
    let actions = [
        (ASSUME_ROLE_ACTION, true),
        (TAG_SESSION_ACTION, !tested.tags.is_empty()),
        (SET_SOURCE_IDENTITY_ACTION, !tested.source_identity.is_empty()),
    ];
    for (action, _) in actions.into_iter().filter(|(_, wanted)| *wanted) {
        let mut condition_values = tested.condition_values();
        condition_values.set_oidc_claims(&claims);
        condition_values.add(condition!("aws:FederatedProvider"), provider.as_str());
        condition_values.add_flag(condition!("sts:RoleAuthorizedByIdp"), Some(is_role_in_token));
        let resource = Resource {
            action,
            condition_values,
            authorising_grant: None,
            days_without_key_usage: None,
            requested_name: RequestedName::Role(arn.to_string()),
            owner: Some(arn.account),
            resolved_target: ResolvedTarget::Role(role.clone()),
        };
        let allowed = requester.with_query(&resource, |auth_query| match auth_query.decide() {
            Verdict::Allow { .. } => true,
            denied => {
                on_denial(denial_reason(&denied, role, auth_query.query.context));
                false
            }
        });
        if allowed != Some(true) {
            return Err(messages::web_identity_denied(action.name()));
        }
    }
    Ok(role.clone())
}

/// Returns the verdict, and the unknown claims that the trust policy tests.
fn denial_reason(verdict: &Verdict<'_>, role: &Role, context: &Context) -> String {
    let tested_keys: BTreeSet<String> = role.trust_policy.document.context_keys().collect();
    let unknown: Vec<_> = tested_keys.into_iter().filter(|key| context.is_unknown(key)).collect();
    if unknown.is_empty() {
        return verdict.to_string();
    }
    format!("{verdict}; the token has no complete value for {}", unknown.join(", "))
}

/// Builds a session without policies, tags or a source identity.
fn build_session(
    context: &WebIdentityContext<'_>,
    identity: &WebIdentity<'_>,
    holder: SessionHolder,
    role: &Role,
    seconds: u32,
) -> Result<Session, Fault> {
    let builder = SessionBuilder {
        region: context.region,
        view: context.view,
        now: context.request.now(context.view),
        account: role.account,
        latest_end: None,
        source_access_key: None,
        origin: SessionOrigin::default(),
    };
    let provider = identity.provider;
    let valid_after =
        context.view.person_valid_after(role.account, &provider.issuer, &identity.claims.subject);
    let valid_after = valid_after.ok_or_else(|| {
        let text = "The subject of this token was revoked, and has not been readmitted.";
        Fault::new(FaultCode::AccessDenied, text)
    })?;
    if identity.predates_revocation(context) {
        let text = "This token stems from a sign-in from before its subject was revoked.";
        return Err(Fault::new(FaultCode::AccessDenied, text));
    }
    let claims =
        SessionClaims::new(identity.audience.clone(), identity.claims.authentication_methods());
    let has_names = context.view.cluster_version() >= PEOPLE_VERSION;
    let person_name = identity.claims.verified_name().filter(|_| has_names);
    Ok(Session {
        // Members of earlier releases would reject a token with these two.
        person_name: person_name.unwrap_or_default().to_owned(),
        claims: (context.view.cluster_version() >= IAM_CONDITIONS_VERSION).then_some(claims),
        oidc_provider: Some(SessionOidcProvider { id: provider.id, arn: provider.arn() }),
        subject: identity.claims.subject.clone(),
        ..builder.build(holder, role.sessions_valid_after.max(valid_after), seconds.into())?
    })
}

/// The error names the tag, because its place in the request's list means nothing for a token.
fn validate_claimed_tag(tag: &sts::Tag) -> Result<(), Fault> {
    wire::validate_message(tag).map_err(|fault| {
        let key: String = tag.key().chars().take(MAX_QUOTED_TAG_CHARS).collect();
        Fault::new(fault.code(), format!("The token's session tag {key:?}: {}", fault.message()))
    })
}
