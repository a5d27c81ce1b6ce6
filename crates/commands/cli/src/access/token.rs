//! `keystead credentials token`: prints a bearer token for gRPC calls. The token is a session token, followed
//! by a proof that the sender knows the session's secret access key.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use clap::Args;
use http::Response;
use keystead_aws_client::{Client, endpoints, json_string_field, sts};
use keystead_crypto::bearer_token;
use keystead_terminal::prompt::eprint_line;
use keystead_terminal::{ProfileArguments, output};
use serde_json::json;

/// The timeout for asking a node whether the token needs a proof.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
const DEFAULT_SECONDS: u32 = 43_200;

/// Arguments of `keystead credentials token`.
#[derive(Args)]
pub struct TokenArguments {
    /// Endpoint of the service; default: AWS_ENDPOINT_URL_STS, AWS_ENDPOINT_URL_KMS, the profile's or
    /// http://127.0.0.1:9470.
    #[arg(long, value_name = "URL")]
    endpoint_url: Option<String>,
    #[command(flatten)]
    profile: ProfileArguments,
    /// Duration of the token in seconds, from 900 to 129600; of a session, the token lasts as long as
    /// the session.
    #[arg(long, default_value_t = DEFAULT_SECONDS, value_name = "SECONDS")]
    duration: u32,
    /// Print a token for the transit API that lasts as long as your access key.
    #[arg(long, conflicts_with = "duration")]
    lasting: bool,
}

pub async fn run(arguments: TokenArguments) -> Result<()> {
    arguments.profile.select();
    let endpoint = match arguments.endpoint_url {
        None => endpoints::of_separate_sts().await?.map(|url| url.to_string()),
        given => given,
    };
    let client = Client::from_environment(endpoint.as_deref()).await?;
    let own = client.credentials();
    if arguments.lasting {
        ensure!(
            own.session_token.is_none(),
            "a non-expiring token needs an access key, and not a session"
        );
        client.account().await.context("check the access key")?;
        let token = bearer_token::of_access_key(&own.access_key_id, &own.secret_access_key);
        return print_token(&token, None);
    }
    if let Some(token) = &own.session_token {
        if arguments.duration != DEFAULT_SECONDS {
            eprint_line("warning: --duration is not used: the token lasts as long as your session");
        }
        let with_proof = cluster_wants_proof(&client).await;
        return print_session_token(token, &own.secret_access_key, with_proof, None);
    }
    let seconds = arguments.duration.to_string();
    let response = client.call_sts("GetSessionToken", &[("DurationSeconds", &seconds)]).await?;
    let new = sts::parse_credentials(client.endpoint(), &response)?;
    print_session_token(
        json_string_field(&new, "SessionToken"),
        json_string_field(&new, "SecretAccessKey"),
        wants_proof(&response),
        new["Expiration"].as_str(),
    )
}

/// Asks a node whether tokens should include the proof. If the call fails, warns and assumes so:
/// the caller already has a session, so printing its token must work without a node.
async fn cluster_wants_proof(client: &Client) -> bool {
    let asked =
        tokio::time::timeout(PROBE_TIMEOUT, client.call_sts("GetCallerIdentity", &[])).await;
    match asked.context("no answer in time").and_then(|response| response) {
        Ok(response) => wants_proof(&response),
        Err(error) => {
            eprint_line(&format!(
                "warning: cannot check the token, which needs nodes of version 0.3 or later: {error:#}"
            ));
            true
        }
    }
}

fn wants_proof(response: &Response<Bytes>) -> bool {
    response.headers().contains_key(bearer_token::PROOF_EXPECTED_HEADER)
}

/// `with_proof` is false if the cluster has older nodes, which reject a proof.
fn print_session_token(
    session_token: &str,
    secret: &str,
    with_proof: bool,
    expiration: Option<&str>,
) -> Result<()> {
    if with_proof {
        return print_token(&bearer_token::of_session(session_token, secret), expiration);
    }
    eprint_line("warning: the token has no proof, because a node is older than version 0.3");
    print_token(session_token, expiration)
}

/// `expiration` is `None` if the token lasts as long as the caller's own credential.
fn print_token(token: &str, expiration: Option<&str>) -> Result<()> {
    output::print_result(token, &json!({ "Token": token, "Expiration": expiration }))
}
