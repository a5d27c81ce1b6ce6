//! Builds commands. Each command names its author: the caller or operator who proposes it.

use keystead_state_machine::proto::{self, CredentialLink, LinkKind, command};
use keystead_state_machine::{CREDENTIALS_VERSION, Command, View, required_version};

use crate::caller::Caller;
use crate::sessions::{Session, SourceCertificate};

/// A state change that a request may propose.
pub struct StateChange(command::Operation);

/// The caller who proposes a command, and the View on which the caller was authorised.
pub struct Author<'a> {
    pub caller: &'a Caller,
    pub view: &'a View,
}

impl StateChange {
    /// Builds the command on behalf of an operator, to whom no policy applies. `authorised_at` is
    /// the log index of the View that was checked. Later changes can make the command stale.
    pub fn into_operator_command(
        self,
        operator: String,
        request_id: [u8; 32],
        authorised_at: u64,
    ) -> Command {
        Command {
            request_id: request_id.to_vec(),
            principal: operator,
            authorised_at,
            version: required_version(&self.0),
            operation: Some(self.0),
            ..Command::default()
        }
    }
}

impl Author<'_> {
    /// Builds the command. If `request_id` is empty, the state machine cannot detect a duplicate,
    /// so the command must not be proposed twice.
    pub fn command(
        &self,
        request_id: impl Into<Vec<u8>>,
        operation: impl Into<StateChange>,
    ) -> Command {
        let operation = operation.into();
        let Caller { principal, session, .. } = self.caller;
        let via = self.caller.via_service();
        let provider = session.as_ref().and_then(|session| session.oidc_provider.as_ref());
        let managed_policies = session.iter().flat_map(|session| &session.managed_policies);
        Command {
            request_id: request_id.into(),
            time_ms: 0,
            leap_ms: 0,
            set_back_ms: 0,
            tenure: 0,
            is_approved: false,
            token_accessor: session
                .as_deref()
                .and_then(Session::stored_accessor)
                .unwrap_or_default(),
            author_links: self.links(),
            principal: principal.author_arn(),
            user_id: principal.underlying_user_id().unwrap_or_default().to_owned(),
            access_key_id: self
                .caller
                .long_term_access_key()
                .map(ToString::to_string)
                .unwrap_or_default(),
            authorised_at: self.view.applied_index(),
            version: required_version(&operation.0),
            quotas: None,
            audit: None,
            role_id: principal.role_id().unwrap_or_default().to_owned(),
            via_access_key_id: via.map(|via| via.access_key.id.to_string()).unwrap_or_default(),
            session_issued_ms: session
                .as_ref()
                .map_or(0, |session| session.replicated_issue_time.0),
            provider_id: provider.map(|provider| provider.id.to_string()).unwrap_or_default(),
            session_policy_ids: managed_policies.map(ToString::to_string).collect(),
            operation: Some(operation.0),
        }
    }

    /// Returns what the caller's credential stems from, oldest first, and then that credential.
    fn links(&self) -> Vec<CredentialLink> {
        let Self { caller, view } = *self;
        let mut links = Vec::new();
        if view.cluster_version() < CREDENTIALS_VERSION {
            return links;
        }
        if let Some(key) = caller.long_term_access_key().and_then(|id| view.access_key(id)) {
            links.push(CredentialLink::credential(Some(key.account.number()), key.id.as_str()));
        }
        if let Some(session) = &caller.session
            && let Some(provider) = &session.oidc_provider
        {
            let (account, issuer) = (provider.arn.account.number(), provider.arn.issuer.as_str());
            links.push(CredentialLink::person(account, issuer, &session.subject));
        }
        let origin = caller.new_session_origin(view);
        if let Some(SourceCertificate { account, user, certificate }) = origin.certificate {
            let link = |kind, name: String| CredentialLink::new(kind, Some(account.number()), name);
            links.extend(user.map(|id| link(LinkKind::User, id.to_string())));
            links.push(link(LinkKind::PublicKey, certificate.public_key.clone()));
            links.push(link(LinkKind::Credential, certificate.id.to_string()));
        }
        for (account, id) in origin.parents {
            links.push(CredentialLink::credential(Some(account.number()), id.as_str()));
        }
        links
    }
}

macro_rules! operations {
    ($($name:ident),+ $(,)?) => {
        $(impl From<proto::$name> for StateChange {
            fn from(message: proto::$name) -> Self {
                Self(command::Operation::$name(message))
            }
        })+
    };
}

operations!(
    CreateAccount,
    CreateKey,
    CreateManagedKey,
    CreateKeyStore,
    UpdateKeyStore,
    DeleteKeyStore,
    SetConnection,
    EnableKey,
    DisableKey,
    UpdateKeyDescription,
    ScheduleKeyDeletion,
    CancelKeyDeletion,
    CreateAlias,
    UpdateAlias,
    UpdatePrimaryRegion,
    DeleteAlias,
    TagKey,
    UntagKey,
    PutKeyPolicy,
    CreateGrant,
    RemoveGrant,
    EnableKeyRotation,
    DisableKeyRotation,
    ReplicateKey,
    RotateKey,
    ImportMaterial,
    AddVaultVersions,
    SetMaterialsRetired,
    SetMinimumVersions,
    CreateToken,
    RenewToken,
    RevokeToken,
    PutMount,
    RemoveMount,
    ChangeStoredKeys,
    AddKmipClient,
    RemoveKmipClient,
    RevokeCredentials,
    ReadmitPerson,
    DeleteMaterial,
    RecordForwarded,
    CreateUser,
    CreateGroup,
    CreateManagedPolicy,
    UpdateEntity,
    DeleteEntity,
    TagEntity,
    UntagEntity,
    PutInlinePolicy,
    DeleteInlinePolicy,
    AttachPolicy,
    DetachPolicy,
    PutPermissionsBoundary,
    DeletePermissionsBoundary,
    AddUserToGroup,
    RemoveUserFromGroup,
    CreatePolicyVersion,
    DeletePolicyVersion,
    SetDefaultPolicyVersion,
    CreateAccessKey,
    UpdateAccessKey,
    DeleteAccessKey,
    CreateRole,
    UpdateRole,
    UpdateAssumeRolePolicy,
    PutRoleBoundary,
    DeleteRoleBoundary,
    CreateOidcProvider,
    AddClientId,
    RemoveClientId,
    PutThumbprints,
);
