//! Identifiers, ARNs, principals and names that every other crate shares. No I/O, no clock.
//!
//! Values are parsed once, when they enter the system, and are valid from then on.
#![forbid(unsafe_code)]

mod arn;
mod aws_enums;
pub mod build_info;
mod change_outcome;
mod credential;
mod iam;
mod ids;
pub mod json_operation;
pub mod kv_limits;
mod network;
mod oidc;
mod person;
mod principal;
mod service;
pub mod shell;
mod short_text;
pub mod tang;
mod time;

pub use arn::{AliasArn, Arn, KeyArn, KmsArn, PARTITION};
pub use aws_enums::{
    CryptographicOperation, EncapsulationAlgorithm, EncryptionAlgorithm, GrantOperation,
    KeyAgreementAlgorithm, KeyManager, KeySpec, KeyState, KeyUsage, MacAlgorithm, MessageType,
    Origin, SigningAlgorithm,
};
pub use change_outcome::ChangeOutcome;
pub use credential::{ClientCertificate, CredentialId, CredentialKind};
pub use iam::{
    GroupId, GroupName, IamArn, IamPath, IamResource, OidcProviderId, PolicyId, PolicyName, RoleId,
    RoleName, UserId, UserName,
};
pub use ids::{
    AccessKeyId, AccountId, AliasName, ClusterId, GrantId, Incarnation, InvalidIdentifier, KeyId,
    MaterialId, NodeId, Region, RequestId, lower_hex,
};
pub use json_operation::JsonOperation;
pub use network::IpNetwork;
pub use oidc::{Issuer, OidcProviderArn};
pub use person::{Person, PersonChoice};
pub use principal::{Principal, RootOrUserArn, SessionArn, SessionName, iam_arn};
pub use service::ServiceName;
pub use short_text::{ShortText, hash_text};
pub use time::UnixMillis;
