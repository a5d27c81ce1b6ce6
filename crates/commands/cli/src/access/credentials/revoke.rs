//! `keystead credentials revoke`.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::{ArgGroup, Args};
use keystead_review_api::credentials::{PreviewRevocation, Revocation, RevokeCredentials};
use keystead_terminal::output;
use keystead_terminal::prompt::{confirm, eprint_line};
use keystead_types::UserName;

use super::connection::{Connection, ConnectionArguments, may_be_invalid};
use super::revocation_report::Report;
use crate::access::options::FormatArguments;
use crate::arguments::certificate_file;

#[derive(Args)]
#[command(group(ArgGroup::new("target").required(true)))]
pub struct RevokeArguments {
    /// Access key id (AKIA…), id of a session or a token (ASIA…), or SHA-256 fingerprint of a certificate.
    #[arg(group = "target")]
    id: Option<String>,
    /// Revoke this certificate, in PEM or DER, and all others with its key.
    #[arg(long, value_name = "FILE", group = "target")]
    certificate: Option<PathBuf>,
    /// Revoke all credentials of this user, and all that they created; for a deleted user, the unique id.
    #[arg(long, value_name = "NAME", group = "target")]
    user: Option<UserName>,
    /// Revoke all sessions of the person with this verified name, and all that they created; refuse new ones.
    #[arg(long, value_name = "NAME", group = "target")]
    person: Option<String>,
    /// The same for a subject of this identity provider, also before its first sign-in.
    #[arg(long, value_name = "URL", group = "target", requires = "subject")]
    issuer: Option<String>,
    /// With --issuer: the claim `sub` of the person's tokens.
    #[arg(long, requires = "issuer", conflicts_with_all = ["id", "certificate", "user", "person"])]
    subject: Option<String>,
    /// Also revoke every credential that was created with it, directly or through others.
    #[arg(long)]
    with_descendants: bool,
    /// Leave this access key or KMIP certificate working, with all that it has created; may be repeated.
    #[arg(long, value_name = "ID")]
    spare: Vec<String>,
    /// Succeed also if there is no such access key, user or provider, or if an id of --spare is not in the plan.
    #[arg(long)]
    if_exists: bool,
    /// Show the plan, and change nothing.
    #[arg(long = "plan")]
    dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long, conflicts_with = "dry_run")]
    yes: bool,
    #[command(flatten)]
    format: FormatArguments,
    #[command(flatten)]
    connection: ConnectionArguments,
}

impl RevokeArguments {
    fn request(&self) -> Result<RevokeCredentials> {
        let certificate = self.certificate.as_ref().map(|path| {
            certificate_file::read_of_client(path)
                .with_context(|| format!("read {}", path.display()))
        });
        Ok(RevokeCredentials {
            id: self.id.clone(),
            certificate: certificate.transpose()?.map(|der| STANDARD.encode(der)),
            with_descendants: self.with_descendants,
            with_sessions: false,
            if_exists: self.if_exists,
            user: self.user.as_ref().map(ToString::to_string),
            issuer: self.issuer.clone(),
            subject: self.subject.clone(),
            person: self.person.clone(),
            spare: self.spare.clone(),
        })
    }
}

/// A node of release 0.6.0 accepts `if_exists` only with an id, and the commands that are printed for
/// other Regions have that option. So a refused request is tried without it.
async fn preview(
    connection: &mut Connection,
    request: &mut RevokeCredentials,
) -> Result<Revocation> {
    let answer = connection.call(&PreviewRevocation(request.clone())).await;
    let is_new_option = request.if_exists && request.id.is_none() && request.spare.is_empty();
    if !is_new_option || !answer.as_ref().is_err_and(may_be_invalid) {
        return answer;
    }
    request.if_exists = false;
    connection.call(&PreviewRevocation(request.clone())).await
}

pub async fn revoke(arguments: &RevokeArguments) -> Result<()> {
    let mut request = arguments.request()?;
    let is_json = arguments.format.is_json();
    let region = arguments.connection.region_name();
    let mut connection = arguments.connection.connect().await?;
    let plan = Report::new(preview(&mut connection, &mut request).await?, &region);
    match (is_json, arguments.dry_run) {
        (false, _) => plan.print("Credentials that end")?,
        (true, true) => output::print_object(true, &plan.to_json(false))?,
        // Standard output has only the result.
        (true, false) => eprint_line(&format!("The plan: {:#}", plan.to_json(false))),
    }
    plan.warn();
    if arguments.dry_run {
        return Ok(());
    }
    confirm(arguments.yes, "Revoked credentials never work again.")?;
    // The name could pass to another person between the plan and the run.
    if let Some((account, person)) = plan.person().filter(|_| request.person.is_some()) {
        request.person = None;
        request.issuer = Some(person.issuer.clone());
        request.subject = Some(person.subject.clone());
        connection.select_account(account);
    }
    let result = Report::new(connection.call(&request).await?, &region);
    if is_json {
        output::print_object(true, &result.to_json(true))?;
    } else {
        if result.differs_from(&plan) {
            result.print("The plan has changed meanwhile. These credentials have ended")?;
        }
        output::print_line(result.conclusion(arguments.if_exists && arguments.id.is_some()))?;
    }
    let count = result.not_ended_count();
    ensure!(
        count == 0,
        "{count} of the credentials could not be revoked. An operator can revoke them with the \
         same command"
    );
    Ok(())
}
