//! The `userIdentity` of an audit event: who made the request.

use std::collections::BTreeMap;
use std::sync::Arc;

use keystead_types::{AccessKeyId, AccountId, OidcProviderArn, Person, Principal, UnixMillis};
use serde::{Serialize, Serializer};

use crate::AsText;

#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct UserIdentity {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub r#type: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub principal_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub arn: Option<AsText<Principal>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub account_id: Option<AsText<AccountId>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access_key_id: Option<AsText<AccessKeyId>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "serialize_shared")]
    pub session_context: Option<Arc<SessionContext>>,
    /// The service that made the request, for itself or on behalf of this identity.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub invoked_by: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub identity_provider: Option<AsText<OidcProviderArn>>,
    /// For an admin call from this machine: the id of the calling process.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub process_id: Option<i32>,
    /// The person whose token the node has verified. The name of a session is only the caller's choice.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "serialize_shared")]
    pub keystead_person: Option<Arc<Person>>,
}

fn serialize_shared<T: Serialize, S: Serializer>(
    shared: &Option<Arc<T>>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    shared.as_deref().serialize(serializer)
}

impl UserIdentity {
    pub fn of_type(name: &'static str) -> Self {
        Self { r#type: Some(name), ..Self::default() }
    }
}

/// The issuer and creation time of temporary credentials.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SessionContext {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session_issuer: Option<SessionIssuer>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub web_id_federation_data: Option<WebIdFederationData>,
    pub attributes: SessionAttributes,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_identity: Option<String>,
    /// The value of [`UserIdentity::keystead_person`] for each call of the session.
    #[serde(skip)]
    pub person: Option<Arc<Person>>,
}

/// The role that a session has assumed, or the user that created a federated user.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SessionIssuer {
    pub r#type: &'static str,
    pub principal_id: String,
    pub arn: String,
    pub account_id: AsText<AccountId>,
    pub user_name: String,
}

/// The OIDC provider that authenticated a session.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct WebIdFederationData {
    pub federated_provider: AsText<OidcProviderArn>,
    /// One entry, which maps `ISSUER:sub` to the subject of the OIDC token.
    pub attributes: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SessionAttributes {
    pub creation_date: AsText<UnixMillis>,
    pub mfa_authenticated: &'static str,
}
