//! Decides which credentials an account's caller may end. Each kind needs the permission of the
//! older operation that ends it. [`REVOKE`] is for the kinds that have none.

use keystead_api::Error;
use keystead_audit::Event;
use keystead_auth::authorise::Authoriser;
use keystead_auth::caller::Caller;
use keystead_auth::resource::{IamEntity, RequestedName, ResolvedTarget, Resource};
use keystead_policy::{Action, action};
use keystead_state_machine::{Credential, User, View};
use keystead_types::{CredentialId, CredentialKind, Principal};

use super::{Call, denied};

pub(super) const REVOKE: Action = action!("keystead:RevokeCredentials");
const DELETE_ACCESS_KEY: Action = action!("iam:DeleteAccessKey");
const REMOVE_KMIP_CERTIFICATE: Action = action!("keystead:RemoveKmipCertificate");
pub(super) const ONLY_OPERATORS: &str =
    "Only an operator can revoke the certificate of an operator.";

pub(super) struct Rights<'a> {
    pub caller: &'a Caller,
    pub authoriser: Authoriser<'a>,
    pub event: &'a mut Event,
}

enum Need {
    Nothing,
    Permission(Box<Resource<'static>>),
    /// No policy can allow it to this caller, for this reason.
    OtherCaller(&'static str),
}

impl Call<'_> {
    pub(super) fn require(&mut self, action: Action) -> Result<(), Error> {
        let Some(rights) = &mut self.rights else { return Ok(()) };
        rights.check(rights.on_account(action))
    }

    pub(super) fn is_allowed(&self, action: Action) -> bool {
        self.rights.as_ref().is_none_or(|rights| rights.lack(rights.on_account(action)).is_none())
    }

    /// A policy that withholds IAM protects the identities of others, and not the sessions that the
    /// caller has started. `starter_id` is the credential that has started the session.
    pub(super) fn may_end_as_starter(&self, starter_id: Option<&str>) -> bool {
        let is_starter = self.own_id.as_ref().is_some_and(|own| Some(own.as_str()) == starter_id);
        self.rights.as_ref().filter(|_| is_starter).is_some_and(|rights| {
            let resource = Resource::whole_account(REVOKE, rights.caller.principal.account());
            rights.authoriser.is_only_withheld(&resource)
        })
    }

    /// `stored` has what the caller's account knows under this id.
    pub(super) fn require_to_end(
        &mut self,
        id: &CredentialId,
        stored: &[Credential],
    ) -> Result<(), Error> {
        let Some(rights) = &mut self.rights else { return Ok(()) };
        if id.is_temporary() && self.own_id.as_ref() == Some(id) {
            return Ok(());
        }
        match stored {
            [] if id.is_temporary() || id.fingerprint().is_some() => {
                rights.check(rights.on_account(REVOKE))
            }
            [] => rights.check(rights.on_access_key(id, None)),
            _ => stored
                .iter()
                .try_for_each(|credential| rights.check(rights.need(self.view, credential))),
        }
    }

    /// Returns why the caller may not end a credential that would end with the target. A token has
    /// always ended with the credential above it, so it needs nothing.
    pub(super) fn reason_to_spare(&self, credential: &Credential) -> Option<String> {
        let rights = self.rights.as_ref().filter(|_| credential.kind != CredentialKind::Token)?;
        rights.lack(rights.need(self.view, credential))
    }
}

impl Rights<'_> {
    fn need(&self, view: &View, credential: &Credential) -> Need {
        let token = view.tokens().get(credential.id.as_str());
        if token.is_some_and(|token| keystead_transit::may_manage_token(self.caller, view, token)) {
            return Need::Nothing;
        }
        match credential.kind {
            CredentialKind::OperatorCertificate => Need::OtherCaller(ONLY_OPERATORS),
            _ if credential.owner.is_empty()
                && !matches!(self.caller.principal, Principal::Root(_)) =>
            {
                Need::OtherCaller(
                    "Only the root or an operator can revoke a credential of the root.",
                )
            }
            CredentialKind::AccessKey => {
                let user = credential.owner.parse().ok().and_then(|id| view.user(&id));
                self.on_access_key(&credential.id, user.map(|user| &**user))
            }
            CredentialKind::KmipCertificate => self.on_account(REMOVE_KMIP_CERTIFICATE),
            CredentialKind::Session | CredentialKind::Token | CredentialKind::UserCertificate => {
                self.on_account(REVOKE)
            }
        }
    }

    fn on_account(&self, action: Action) -> Need {
        Need::Permission(Box::new(Resource::whole_account(action, self.caller.principal.account())))
    }

    /// Policies see the user, as in DeleteAccessKey. A denial names only the id.
    fn on_access_key(&self, id: &CredentialId, user: Option<&User>) -> Need {
        if self.caller.session.as_ref().is_some_and(|session| !session.is_role_session()) {
            return Need::OtherCaller(
                "As in IAM, the session of a user cannot revoke an access key.",
            );
        }
        let mut resource =
            Resource::whole_account(DELETE_ACCESS_KEY, self.caller.principal.account());
        resource.requested_name = RequestedName::IamEntity(id.to_string());
        if let Some(user) = user {
            let tags = user.tags.iter().flat_map(|(key, value)| {
                ["aws", "iam"]
                    .map(|service| (format!("{service}:ResourceTag/{key}"), value.clone()))
            });
            let entity =
                IamEntity { arn: user.arn().to_string(), condition_values: tags.collect() };
            resource.resolved_target = ResolvedTarget::IamEntity(entity);
        }
        Need::Permission(Box::new(resource))
    }

    fn check(&mut self, need: Need) -> Result<(), Error> {
        match need {
            Need::Nothing => Ok(()),
            Need::Permission(resource) => self.authoriser.check(&mut [*resource], self.event),
            Need::OtherCaller(reason) => Err(denied(reason)),
        }
    }

    /// Like [`Self::check`], but records no denial.
    fn lack(&self, need: Need) -> Option<String> {
        match need {
            Need::Nothing => None,
            Need::Permission(resource) => (!self.authoriser.allows(&resource))
                .then(|| format!("You lack the permission {}.", resource.action)),
            Need::OtherCaller(reason) => Some(reason.to_owned()),
        }
    }
}
