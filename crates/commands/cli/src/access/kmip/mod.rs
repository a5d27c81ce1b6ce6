//! `keystead kmip`: enrols, lists and removes the certificates of KMIP clients.

mod certificate;
mod new_client;
mod signing_request;

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, Subcommand};
use keystead_aws_client::Client;
use keystead_cluster_client::{key_name, stored_keys as api};
use keystead_kmip::certificate::parse_fingerprint;
use keystead_review_api::stored_keys::{
    KmipCertificate, ListKmipCertificates, RemoveKmipCertificate,
};
use keystead_terminal::output;
use keystead_terminal::prompt::{confirm, eprint_line, warn};
use keystead_types::{RoleName, UnixMillis, lower_hex};
use serde_json::json;

use super::options::{EndpointArguments, FormatArguments};
use super::scope_key::ScopeKey;
use crate::access::revocation_notice;
use certificate::{CertificateArguments, ClientCertificate};

const ROLE_PREFIX: &str = "kmip-";

/// Arguments of `keystead kmip`.
#[derive(Args)]
pub struct KmipArguments {
    #[command(flatten)]
    endpoint: EndpointArguments,
    #[command(subcommand)]
    command: KmipCommand,
}

#[derive(Subcommand)]
enum KmipCommand {
    /// Create a client: its role, its KMS key and its certificate.
    Enrol {
        #[command(flatten)]
        client: ClientArguments,
        /// Managed policy that limits what the role can ever be allowed.
        #[arg(long, value_name = "ARN")]
        permissions_boundary: Option<String>,
    },
    /// Give a client a further certificate, for the same role and the same stored keys.
    Renew(ClientArguments),
    /// List the enrolled certificates.
    List(FormatArguments),
    /// Remove a certificate, or all those of a client; its role and its stored keys stay.
    Remove {
        /// SHA-256 fingerprint of the certificate, or name of the client.
        #[arg(value_name = "FINGERPRINT_OR_NAME")]
        which: String,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
}

#[derive(Args)]
struct ClientArguments {
    /// Name of the client: letters, digits, - and _. Its role is kmip-NAME, and its key alias/kmip/NAME.
    name: String,
    /// Use the stored keys of this existing KMS key: key id, ARN or alias.
    #[arg(long, value_parser = key_name::parse)]
    key: Option<String>,
    #[command(flatten)]
    certificate: CertificateArguments,
}

impl ClientArguments {
    fn role_name(&self) -> Result<String> {
        let role = format!("{ROLE_PREFIX}{}", self.name);
        let is_plain =
            self.name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
        ensure!(
            is_plain && !self.name.is_empty() && role.parse::<RoleName>().is_ok(),
            "a client's name has 1 to 59 letters, digits, - and _"
        );
        Ok(role)
    }
}

pub async fn run(KmipArguments { endpoint, command }: KmipArguments) -> Result<()> {
    let client = endpoint.connect().await?;
    match command {
        KmipCommand::Enrol { client: arguments, permissions_boundary } => {
            let (role, alias) = (arguments.role_name()?, format!("alias/kmip/{}", arguments.name));
            let key = ScopeKey::plan(&client, arguments.key.as_deref(), alias).await;
            let key = key.context(
                "nothing was created. A client that still has its role needs `keystead kmip renew`",
            )?;
            let certificate = ClientCertificate::prepare(&arguments.name, &arguments.certificate)?;
            new_client::create(&client, (&role, permissions_boundary.as_deref()), &key, certificate)
                .await
        }
        KmipCommand::Renew(arguments) => renew(&client, &arguments).await,
        KmipCommand::List(format) => list(&client, format.is_json()).await,
        KmipCommand::Remove { which, yes } => remove(&client, &which, yes).await,
    }
}

async fn enrolled(client: &Client) -> Result<Vec<KmipCertificate>> {
    Ok(sorted(api::list(client, &ListKmipCertificates {}).await?.certificates))
}

fn sorted(mut all: Vec<KmipCertificate>) -> Vec<KmipCertificate> {
    all.sort_by(|one, other| {
        (&one.role_name, one.enrolled).cmp(&(&other.role_name, other.enrolled))
    });
    all
}

/// The key is that of the client's certificates, and not the one that has its alias now.
async fn renew(client: &Client, arguments: &ClientArguments) -> Result<()> {
    let (name, role) = (&arguments.name, arguments.role_name()?);
    let last =
        enrolled(client).await?.into_iter().rfind(|one| one.role_name.eq_ignore_ascii_case(&role));
    let given = match &arguments.key {
        Some(key) => Some(api::key_arn(client, key).await?),
        None => None,
    };
    let key_arn = match (last.as_ref().map(|one| one.key_arn.clone()), given) {
        (Some(own), Some(given)) if own != given => bail!(
            "the certificates of {name} are for the key {own}, and not {given}. If they are wrong, remove them first"
        ),
        (Some(arn), _) | (None, Some(arn)) => arn,
        (None, None) => bail!(
            "no certificate is enrolled for {name}. For a new client, run `keystead kmip enrol`. If its certificates \
             were removed, add --key with the key that the policy of the role {role} names"
        ),
    };
    let result = ClientCertificate::prepare(name, &arguments.certificate)?
        .enrol(client, &role, &key_arn)
        .await?;
    eprint_line(&match last {
        Some(_) => "Earlier certificates still work. Once the client has the new one, run `keystead kmip remove FINGERPRINT`.".to_owned(),
        None => format!("The certificate gets stored keys only if the policy of the role {role} allows {key_arn}."),
    });
    output::print_json_result(&result)
}

async fn list(client: &Client, is_json: bool) -> Result<()> {
    let row = |one: KmipCertificate| {
        json!({
            "Role": one.role_name,
            "Fingerprint": one.fingerprint,
            "Subject": one.subject,
            "Enrolled": UnixMillis(one.enrolled).to_string(),
            "Expires": one.expires.map(|time| UnixMillis(time).to_string()),
            "LastUsed": one.last_used.map(|time| UnixMillis(time).to_string()),
            "KeyId": one.key_arn.rsplit('/').next(),
        })
    };
    let found = api::list(client, &ListKmipCertificates {}).await?;
    let rows = Vec::from_iter(sorted(found.certificates).into_iter().map(row));
    if is_json {
        warn(found.gaps.iter().map(|gap| format!("uses may be missing: {gap}")));
        return output::print_object(true, &json!({ "Certificates": rows }));
    }
    output::print_table(&["Role", "Fingerprint", "Subject", "Expires", "KeyId"], &rows)
}

async fn remove(client: &Client, which: &str, yes: bool) -> Result<()> {
    let (fingerprints, renewal) = match parse_fingerprint(which) {
        Ok(fingerprint) => (vec![lower_hex(&fingerprint)], None),
        Err(_) => {
            let names = [format!("{ROLE_PREFIX}{which}"), which.to_owned()];
            let all = enrolled(client).await?;
            let of_role = |name: &String| {
                Vec::from_iter(all.iter().filter(|one| one.role_name.eq_ignore_ascii_case(name)))
            };
            let found = names.iter().map(of_role).find(|found| !found.is_empty()).context(
                "that is neither a SHA-256 fingerprint nor a client with a certificate; see `keystead kmip list`",
            )?;
            let name = found[0].role_name.strip_prefix(ROLE_PREFIX);
            let renewal =
                name.map(|name| format!("keystead kmip renew {name} --key {}", found[0].key_arn));
            (found.iter().map(|one| one.fingerprint.clone()).collect(), renewal)
        }
    };
    confirm(
        yes,
        &format!("Remove {}? Its client can then fetch no key.", fingerprints.join(" and ")),
    )?;
    for fingerprint in &fingerprints {
        api::change(client, &RemoveKmipCertificate { fingerprint: fingerprint.clone() }).await?;
        eprint_line(&format!("Removed {fingerprint}."));
    }
    revocation_notice::after_kmip_certificate();
    if let Some(command) = renewal {
        eprint_line(&format!("Its stored keys stay. For a new certificate, run `{command}`."));
    }
    output::print_json_result(&json!({ "RemovedFingerprints": fingerprints }))
}
