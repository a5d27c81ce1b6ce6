//! Says which condition keys a request can choose, and from which values.

use keystead_auth::certificate_session;
use keystead_auth::role_session::{SET_SOURCE_IDENTITY_ACTION, TAG_SESSION_ACTION};
use keystead_kms::actions::key_action;
use keystead_policy::actions::Keys;
use keystead_policy::condition_keys::{Source, declaration_of};
use keystead_policy::symbolic::{Domain, Formula, RESOURCE, Values};
use keystead_policy::{Action, NamedPrincipal, action};
use keystead_review_api::PrincipalKind;
use keystead_state_machine::UNKNOWN_CLAIMS_VERSION;
use keystead_types::{Issuer, Principal};

use crate::actor::Callers;
use crate::call::Target;
use crate::choices::{domain_of, stored_key_domain};
use crate::requests::{IDENTITY_LACKS, Requests, SESSION_LACKS, Supposing};

pub(crate) const PRINCIPAL_TAG: &str = "aws:principaltag/";
pub(crate) const CERTIFICATE_TAG: &str = "aws:principaltag/x509san/uri";
pub(crate) const WEB_IDENTITY_ACTION: Action = action!("sts:AssumeRoleWithWebIdentity");
pub(crate) const PRINCIPAL_TYPES: [&str; 4] = ["Account", "User", "AssumedRole", "FederatedUser"];
/// A request has all of these if a service makes it for a principal, and otherwise none.
pub(crate) const VIA_KEYS: [&str; 4] =
    ["kms:viaservice", "aws:calledvia", "aws:calledviafirst", "aws:calledvialast"];

const LONGEST_SESSION_SECONDS: u64 = 36 * 3600;

/// Whether a condition key is for a claim of an identity provider, whose host comes first in it.
pub(crate) fn is_claim(key: &str) -> bool {
    key.split_once(':').is_some_and(|(start, _)| !["aws", "iam", "kms", "sts"].contains(&start))
        && declaration_of(key).is_none()
}

impl Requests<'_> {
    /// Takes a condition key in lower case. Returns `None` if all requests give it the same values.
    pub fn domain(self, action: Action, key: &str) -> Option<Domain> {
        let hides_policies =
            matches!(self.supposing, Supposing::AnyHiddenPolicies | Supposing::AnyFuture);
        let is_open = match (key, self.supposing) {
            (IDENTITY_LACKS, _) => hides_policies && self.actor.is_hidden,
            (SESSION_LACKS, _) => hides_policies && self.actor.is_session(),
            (RESOURCE, _) => matches!(self.target, Target::Iam(_)),
            _ if self.given.has(key) => false,
            ("kms:resourcealiases", Supposing::AnyFuture) => {
                return Some(Values::Text.any_number());
            }
            ("kms:requestalias", Supposing::AnyFuture) => true,
            (_, Supposing::AnyFuture) if key.starts_with("aws:resourcetag/") => true,
            _ => return self.declared_domain(action, key),
        };
        is_open.then(|| Values::Text.optional())
    }

    /// Returns the sessions that began with a token, if they have not kept the claim that a key names.
    pub fn sessions_without_claim(self, action: Action, key: &str) -> Option<Formula> {
        if !is_claim(key)
            || self.given.has(key)
            || self.domain(action, key).is_some()
            || self.world.view.cluster_version() < UNKNOWN_CLAIMS_VERSION
        {
            return None;
        }
        self.actor.visible_role(self.world)?.trust_policy.document.principals().find_map(|named| {
            let NamedPrincipal::Federated(provider) = named else { return None };
            let issuer: Issuer = provider.split_once(":oidc-provider/")?.1.parse().ok()?;
            issuer.claim_in_key(key).map(|_| Formula::is_present(&format!("{issuer}:sub")))
        })
    }

    fn declared_domain(self, action: Action, name: &str) -> Option<Domain> {
        if matches!(self.target, Target::Iam(_))
            && (name.starts_with("iam:") || name.starts_with("aws:resourcetag/"))
        {
            return Some(Values::Text.optional());
        }
        // Only the claims of identity providers have values without a declaration.
        let Some(declared) = declaration_of(name) else { return self.caller_domain(action, name) };
        let key = self.target.key();
        let chosen = |choice| domain_of(declared, choice, key, self.world.now.seconds());
        match declared.source {
            Source::Never | Source::Resource => None,
            Source::Principal | Source::Credentials | Source::Service => {
                self.caller_domain(action, name)
            }
            Source::RequestedAlias => {
                let aliases = self.world.view.aliases_of_key(key?.id);
                key_action(action)?.accepts_alias.then(|| Values::one_of(aliases).optional())
            }
            Source::Tags if key.is_none() => {
                Some(Domain { is_multi_valued: declared.multi_valued, ..Values::Text.optional() })
            }
            Source::Tags => {
                let removes = action == action!("kms:UntagResource") && name == "aws:tagkeys";
                (removes || action == action!("kms:TagResource")).then(|| Values::Text.any_number())
            }
            Source::Request(choice) => chosen(choice),
            Source::Parameter(choice, actions) if actions.contains(&action) => chosen(choice),
            // Only a rewrap sets this key for that action, and it never changes the KMS key.
            Source::Parameter(..)
                if action == action!("kms:ChooseEncryptionVersion")
                    && name == "kms:reencryptonsamekey" =>
            {
                Some(Values::one_of([true]).optional())
            }
            Source::Parameter(..) if action.declaration().keys == Keys::WithStoredKeys => {
                stored_key_domain(name)
            }
            Source::Parameter(..) => None,
        }
    }

    fn caller_domain(self, action: Action, key: &str) -> Option<Domain> {
        match &self.actor.callers {
            Callers::External(caller)
                if caller.name() == certificate_session::SERVICE_PRINCIPAL =>
            {
                (key == CERTIFICATE_TAG).then(|| Values::Text.required())
            }
            Callers::External(caller) => match key {
                "aws:federatedprovider" => Some(Values::one_of([caller.name()]).required()),
                "sts:roleauthorizedbyidp" => Some(Values::one_of([false, true]).required()),
                _ => is_claim(key).then(|| Values::Text.any_number()),
            },
            Callers::One(Principal::Service { .. }) => {
                matches!(key, "aws:sourcearn" | "aws:sourceaccount")
                    .then(|| Values::Text.optional())
            }
            _ if key.starts_with(PRINCIPAL_TAG) => self.tag_domain(key),
            _ => self.credentials_domain(action, key).or_else(|| self.name_domain(key)),
        }
    }

    /// A root or a user has temporary credentials from GetSessionToken, and when a service calls.
    fn credentials_domain(self, action: Action, key: &str) -> Option<Domain> {
        let (is_session, text) = (self.actor.is_session(), || Values::Text.optional());
        let is_for_services = || key_action(action).is_some_and(|it| it.is_allowed_via_service);
        let may_begin_with = |action| self.actor.may_begin_with(action, self.world);
        match key {
            // A user needs an access key for IAM and for GetFederationToken.
            _ if !is_session && matches!(self.target, Target::Iam(_)) => None,
            "aws:tokenissuetime" => {
                let earliest = self.world.now.seconds().saturating_sub(LONGEST_SESSION_SECONDS);
                Some(Domain { is_optional: !is_session, ..Values::TimesFrom(earliest).required() })
            }
            "aws:multifactorauthpresent" => {
                (!is_session).then(|| Values::one_of([false]).optional())
            }
            "aws:viaawsservice" => {
                is_for_services().then(|| Values::one_of([false, true]).required())
            }
            _ if VIA_KEYS.contains(&key) => is_for_services().then(text),
            "aws:sourceidentity" => may_begin_with(SET_SOURCE_IDENTITY_ACTION).then(text),
            "aws:federatedprovider" => may_begin_with(WEB_IDENTITY_ACTION).then(text),
            _ if is_claim(key) && may_begin_with(WEB_IDENTITY_ACTION) => {
                match key.rsplit(':').next()? {
                    "sub" | "aud" => Some(text()),
                    "amr" => Some(Values::Text.any_number()),
                    _ => None,
                }
            }
            // Only the call that starts a session has this key.
            "sts:roleauthorizedbyidp" => None,
            // A key that has no rule above may have any value.
            _ => matches!(declaration_of(key)?.source, Source::Credentials).then(text),
        }
    }

    fn name_domain(self, key: &str) -> Option<Domain> {
        let is_open = match (&self.actor.callers, key) {
            (Callers::Members(..), "aws:principaltype") => {
                return Some(Values::one_of(PRINCIPAL_TYPES).required());
            }
            (Callers::Members(..), "aws:username") => return Some(Values::Text.optional()),
            (Callers::Members(..) | Callers::AnySession(_), "aws:userid")
            | (
                Callers::Members(..) | Callers::AnySession(Principal::Federated { .. }),
                "aws:principalarn",
            ) => true,
            (_, "kms:calleraccount") if !matches!(self.target, Target::Key(_)) => false,
            (_, "aws:principalaccount" | "kms:calleraccount") => {
                self.actor.kind == PrincipalKind::Anyone
            }
            _ => false,
        };
        is_open.then(|| Values::Text.required())
    }

    /// A session tag replaces a tag of the role or the user, but cannot remove it.
    fn tag_domain(self, key: &str) -> Option<Domain> {
        let Self { actor, world, .. } = self;
        if actor.is_hidden {
            return Some(Values::Text.optional());
        }
        let is_open = match actor.visible_role(world) {
            Some(role) => {
                let certificates =
                    NamedPrincipal::Service(certificate_session::SERVICE_PRINCIPAL.to_owned());
                let mut trusted = role.trust_policy.document.principals();
                actor.may_begin_with(TAG_SESSION_ACTION, world)
                    || (key == CERTIFICATE_TAG && trusted.any(|named| *named == certificates))
            }
            None => actor.is_session() && actor.has_statement_for(TAG_SESSION_ACTION, world),
        };
        let mut inherited = world.view.principal_tags(actor.principal().filter(|_| is_open)?);
        let is_optional =
            inherited.all(|(name, _)| name.to_lowercase() != key[PRINCIPAL_TAG.len()..]);
        Some(Domain { is_optional, ..Values::Text.required() })
    }
}
