//! Bearer tokens for gRPC calls, and their renewal.

use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, SystemTime};

use tokio::process::Command;
use tonic::service::Interceptor;
use tonic::{Request, Status};

use crate::access_key::AccessKey;
use crate::nodes::Nodes;
use crate::sts::AssumeRoleWithWebIdentityRequest;
use crate::sts::security_token_service_client::SecurityTokenServiceClient;
use crate::token::{TokenMetadata, bearer_token};

/// How often `keystead token` is run to renew the token. Its tokens must be valid for longer.
const COMMAND_INTERVAL: Duration = Duration::from_secs(900);
/// The delay before a failed renewal is retried.
const RETRY: Duration = Duration::from_secs(10);

/// The credentials with which a client authenticates.
#[derive(Clone)]
pub enum Credentials {
    /// A fixed token from `keystead token` or [`bearer_token`]. It is not renewed.
    Token(String),
    /// A role that is assumed with an OIDC token, such as that of a Kubernetes service account.
    WebIdentity {
        /// The ARN of the role.
        role_arn: String,
        /// The file with the OIDC token. It is read again at each renewal.
        token_file: PathBuf,
    },
    /// Runs `keystead token`, which finds credentials as AWS tools do, and uses its output.
    Command,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Token(_) => f.write_str("Token(..)"),
            Self::WebIdentity { role_arn, token_file } => f
                .debug_struct("WebIdentity")
                .field("role_arn", role_arn)
                .field("token_file", token_file)
                .finish(),
            Self::Command => f.write_str("Command"),
        }
    }
}

/// Why a token could not be obtained.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    /// The file with the OIDC token cannot be read.
    #[error("cannot read the token {0}: {1}")]
    File(PathBuf, std::io::Error),
    /// `keystead` is not on the PATH, or ended with an error.
    #[error("cannot run `keystead token`: {0}")]
    Command(String),
    /// The call to STS failed.
    #[error("cannot assume the role: {0}")]
    Sts(#[from] Box<Status>),
    /// The response contains no valid token.
    #[error("the answer contains no valid token")]
    Malformed,
}

/// An interceptor that adds the current bearer token to each call.
#[derive(Clone)]
pub struct Bearer(TokenSource);

#[derive(Clone)]
enum TokenSource {
    /// A task replaces the token before it expires.
    Renewed(Arc<RwLock<TokenMetadata>>),
    /// Each call gets a new timed token.
    Computed(Arc<AccessKey>),
}

impl Bearer {
    pub(super) fn of_access_key(access_key: AccessKey) -> Self {
        Self(TokenSource::Computed(Arc::new(access_key)))
    }
}

impl std::fmt::Debug for Bearer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Bearer(..)")
    }
}

impl Interceptor for Bearer {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        let metadata = request.metadata_mut();
        match &self.0 {
            TokenSource::Renewed(token) => {
                token.read().unwrap_or_else(PoisonError::into_inner).add_to(metadata);
            }
            TokenSource::Computed(access_key) => {
                let malformed = "the id of the access key has characters that no id has";
                let token = TokenMetadata::new(&access_key.timed_token(SystemTime::now()));
                token.map_err(|_| Status::unauthenticated(malformed))?.add_to(metadata);
            }
        }
        Ok(request)
    }
}

impl Credentials {
    /// Gets a token, and renews it in the background until all clients that use it are dropped.
    pub(super) async fn start(
        self,
        mut sts: SecurityTokenServiceClient<Nodes>,
    ) -> Result<Bearer, CredentialsError> {
        let (token, mut renew_after) = self.get(&mut sts).await?;
        let shared = Arc::new(RwLock::new(token));
        let used = Arc::downgrade(&shared);
        #[expect(clippy::disallowed_methods, reason = "this runs in other programs")]
        tokio::spawn(async move {
            while let Some(pause) = renew_after {
                tokio::time::sleep(pause).await;
                let Some(current) = used.upgrade() else { return };
                renew_after = match self.get(&mut sts).await {
                    Ok((token, next)) => {
                        *current.write().unwrap_or_else(PoisonError::into_inner) = token;
                        next
                    }
                    // Keep the current token, which may still be valid, and retry soon.
                    Err(_) => Some(RETRY),
                };
            }
        });
        Ok(Bearer(TokenSource::Renewed(shared)))
    }

    /// Gets a token. Also returns the time after which it must be renewed.
    async fn get(
        &self,
        sts: &mut SecurityTokenServiceClient<Nodes>,
    ) -> Result<(TokenMetadata, Option<Duration>), CredentialsError> {
        let (token, renew_after) = match self {
            Self::Token(token) => (token.clone(), None),
            Self::Command => {
                let done = Command::new("keystead").arg("token").output().await;
                let done = done.map_err(|error| CredentialsError::Command(error.to_string()))?;
                if !done.status.success() {
                    let said = String::from_utf8_lossy(&done.stderr).trim().to_owned();
                    return Err(CredentialsError::Command(said));
                }
                let token = String::from_utf8(done.stdout);
                (token.map_err(|_| CredentialsError::Malformed)?, Some(COMMAND_INTERVAL))
            }
            Self::WebIdentity { role_arn, token_file } => {
                let identity = tokio::fs::read_to_string(token_file).await;
                let identity =
                    identity.map_err(|error| CredentialsError::File(token_file.clone(), error))?;
                let request = AssumeRoleWithWebIdentityRequest {
                    role_arn: Some(role_arn.clone()),
                    role_session_name: Some("keystead-client".into()),
                    web_identity_token: Some(identity.trim().to_owned()),
                    ..Default::default()
                };
                let answer = sts.assume_role_with_web_identity(request).await.map_err(Box::new)?;
                let made = answer.into_inner().credentials.ok_or(CredentialsError::Malformed)?;
                let expires = made.expiration.and_then(|time| SystemTime::try_from(time).ok());
                let left = expires.and_then(|time| time.duration_since(SystemTime::now()).ok());
                let token = bearer_token(made.session_token(), made.secret_access_key());
                (token, Some(left.unwrap_or(RETRY) / 2))
            }
        };
        let metadata = TokenMetadata::new(token.trim()).map_err(|_| CredentialsError::Malformed)?;
        Ok((metadata, renew_after))
    }
}
