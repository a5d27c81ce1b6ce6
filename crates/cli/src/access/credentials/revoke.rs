//! `keystead credentials revoke` and `readmit`.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::{ArgGroup, Args};
use keystead_review_api::credentials::{
    Credential, PreviewRevocation, ReadmitPerson, Revocation, RevokeCredentials,
};
use keystead_terminal::output::{self, escape_controls};
use keystead_terminal::prompt::{confirm, eprint_line};
use keystead_types::UserName;
use serde_json::{Value, json};

use super::connection::ConnectionArguments;
use crate::access::options::FormatArguments;
use crate::arguments::certificate_file;

#[derive(Args)]
#[command(group(ArgGroup::new("target").required(true)))]
pub struct RevokeArguments {
    /// Access key id (AKIA…), id of a session or a token (ASIA…), or SHA-256 fingerprint of a certificate.
    #[arg(group = "target")]
    id: Option<String>,
    /// End this certificate, in PEM or DER, and all others with its key.
    #[arg(long, value_name = "FILE", group = "target")]
    certificate: Option<PathBuf>,
    /// End all credentials of this user, and all that they made; for a deleted user, the unique id.
    #[arg(long, value_name = "NAME", group = "target")]
    user: Option<UserName>,
    /// End all sessions of a person of this identity provider, and all that they made; refuse new ones.
    #[arg(long, value_name = "URL", group = "target", requires = "subject")]
    issuer: Option<String>,
    /// With --issuer: the claim `sub` of the person's tokens.
    #[arg(long, requires = "issuer", conflicts_with_all = ["id", "certificate", "user"])]
    subject: Option<String>,
    /// Also end every credential that was made with it, directly or through others.
    #[arg(long)]
    with_descendants: bool,
    /// Succeed also if the Region has no such access key, as after its deletion.
    #[arg(long, conflicts_with_all = ["certificate", "user", "issuer"])]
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

#[derive(Args)]
pub struct ReadmitArguments {
    /// URL of the identity provider.
    #[arg(long, value_name = "URL")]
    issuer: String,
    /// The claim `sub` of the person's tokens.
    #[arg(long)]
    subject: String,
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
        })
    }
}

pub async fn revoke(arguments: &RevokeArguments) -> Result<()> {
    let (request, is_json) = (arguments.request()?, arguments.format.is_json());
    let mut connection = arguments.connection.connect().await?;
    let plan = connection.call(&PreviewRevocation(request.clone())).await?;
    match (is_json, arguments.dry_run) {
        (false, _) => print_tables("Credentials that end", &plan)?,
        (true, true) => output::print_object(true, &to_json(&plan, false))?,
        // Standard output has only the result.
        (true, false) => eprint_line(&format!("The plan: {:#}", to_json(&plan, false))),
    }
    if arguments.dry_run {
        return Ok(());
    }
    confirm(arguments.yes, "Ended credentials never work again.")?;
    let result = connection.call(&request).await?;
    if is_json {
        output::print_object(true, &to_json(&result, true))?;
    } else {
        if to_json(&result, true) != to_json(&plan, true) {
            print_tables("The plan has changed meanwhile. These credentials have ended", &result)?;
        }
        output::print_line(if arguments.if_exists && result.ended.is_empty() {
            "No further credential has ended."
        } else {
            "The revocation has taken effect."
        })?;
    }
    ensure!(
        result.not_ended_count == 0,
        "{} of the credentials could not be ended. An operator can end them with the same command",
        result.not_ended_count
    );
    Ok(())
}

pub async fn readmit(arguments: &ReadmitArguments) -> Result<()> {
    let request =
        ReadmitPerson { issuer: arguments.issuer.clone(), subject: arguments.subject.clone() };
    arguments.connection.connect().await?.call(&request).await?;
    let subject = escape_controls(&request.subject);
    output::print_result(
        &format!("{subject} can sign in again. Earlier credentials stay ended."),
        &json!({ "Issuer": request.issuer, "Subject": request.subject }),
    )
}

fn row(credential: &Credential) -> Value {
    let Credential { id, kind, account, owner, made_by, .. } = credential;
    json!({ "Id": id, "Kind": kind, "Account": account, "Owner": owner, "MadeBy": made_by })
}

fn rows_not_ended(revocation: &Revocation) -> Vec<Value> {
    let rows = revocation.not_ended.iter().map(|spared| {
        let mut row = row(&spared.credential);
        row["Reason"] = spared.reason.as_str().into();
        row
    });
    rows.collect()
}

fn to_json(revocation: &Revocation, is_done: bool) -> Value {
    json!({
        "IsDone": is_done,
        "Ended": Vec::from_iter(revocation.ended.iter().map(row)),
        "NotEnded": rows_not_ended(revocation),
        "NotEndedCount": revocation.not_ended_count,
        "Notes": revocation.notes,
    })
}

fn print_tables(title: &str, revocation: &Revocation) -> Result<()> {
    let ended = Vec::from_iter(revocation.ended.iter().map(row));
    if !ended.is_empty() {
        output::print_section(title, &["Id", "Kind", "Owner", "MadeBy"], &ended)?;
    }
    if !revocation.not_ended.is_empty() {
        let columns = ["Id", "Kind", "Owner", "Reason"];
        output::print_section(
            "Credentials that you cannot end",
            &columns,
            &rows_not_ended(revocation),
        )?;
    }
    revocation.notes.iter().try_for_each(|note| output::print_escaped(note))
}
