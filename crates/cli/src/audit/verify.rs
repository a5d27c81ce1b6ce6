//! `keystead audit verify`, `prove`, `key` and `checkpoints`.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use clap::Args;
use keystead_audit::escape_invisible;
use keystead_audit_api::{Request, Status};
use keystead_audit_store::{
    Checkpoint, Finding, FindingKind, Progress, Proof, Report, Store, Verifier,
};
use keystead_types::RequestId;
use serde_json::{Value, json};

use super::source::Source;
use crate::arguments::RegionArguments;
use crate::output::{self, OutputFormat, print_escaped};
use crate::secret::eprint_line;

#[derive(Args)]
pub struct VerifyArguments {
    /// Verify only this member, by name or id.
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    /// Also require what `keystead audit checkpoints` once printed for that member or directory.
    #[arg(long, value_name = "FILE")]
    checkpoints: Option<PathBuf>,
    /// Verify the audit directory of a stopped node, or a copy of it, without a cluster.
    #[arg(long, value_name = "DIR", requires = "verifier_key", group = "offline")]
    directory: Option<PathBuf>,
    /// Check a proof of `keystead audit prove` without a cluster, and print its record.
    #[arg(
        long,
        value_name = "FILE",
        requires = "verifier_key",
        group = "offline",
        conflicts_with = "checkpoints"
    )]
    proof: Option<PathBuf>,
    /// With --directory or --proof: what `keystead audit key` prints, or a file with that.
    #[arg(long, value_name = "KEY", requires = "offline", conflicts_with_all = ["node", "data_dir", "config", "address"])]
    verifier_key: Option<String>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
    #[command(flatten)]
    region: RegionArguments,
}

/// The result for one member or directory.
#[derive(Default)]
struct Verified {
    name: String,
    records: u64,
    findings: Vec<Finding>,
    /// Why the verification did not reach the end.
    failure: Option<String>,
}

impl Verified {
    /// Returns where to go on.
    fn add(&mut self, report: Report) -> Option<Progress> {
        self.records += report.records;
        self.findings.extend(report.findings);
        report.next
    }
}

pub async fn verify(arguments: VerifyArguments) -> Result<()> {
    let VerifyArguments { node, checkpoints, directory, proof, verifier_key, output, region } =
        arguments;
    let notes = checkpoints.as_deref().map(read_notes).transpose()?.unwrap_or_default();
    let results = match (verifier_key.as_deref().map(read_verifier).transpose()?, directory, proof)
    {
        (Some(verifier), _, Some(path)) => return check_proof(&path, &verifier),
        (Some(verifier), Some(dir), _) => vec![verify_directory(&dir, &verifier, &notes)?],
        _ => verify_members(&region, node, notes).await?,
    };
    if output == OutputFormat::Json {
        output::print_object(
            true,
            &json!({ "Trails": Vec::from_iter(results.iter().map(to_json)) }),
        )?;
    } else {
        results.iter().try_for_each(print_result)?;
    }
    ensure!(
        results.iter().all(|one| one.findings.is_empty()),
        "the audit trail is not as it was written"
    );
    ensure!(results.iter().all(|one| one.failure.is_none()), "not every member was verified");
    Ok(())
}

async fn verify_members(
    region: &RegionArguments,
    node: Option<String>,
    notes: Vec<String>,
) -> Result<Vec<Verified>> {
    let mut source = Source::operator(region).await?;
    let status: Status = source.ask(&Request::Status).await?;
    let kept = open_checkpoints(&notes, &status.verifier_key.parse().map_err(anyhow::Error::msg)?)?;
    let mut members = status.members.clone();
    members.retain(|(id, name)| node.as_ref().is_none_or(|node| node == id || node == name));
    ensure!(!members.is_empty(), "{:?} is no member", node.unwrap_or_default());
    ensure!(
        notes.is_empty() || members.len() == 1,
        "--checkpoints needs --node, the member that they are of"
    );
    if let Some(owner) = kept.iter().find_map(|checkpoint| owner_of(checkpoint, &status)) {
        ensure!(members.contains(owner), "--checkpoints has those of the member {}", owner.1);
    }
    let mut results = Vec::new();
    for (member, name) in members {
        let (mut verified, mut next) =
            (Verified { name, ..Verified::default() }, Some(Progress::default()));
        while let Some(progress) = next.take() {
            match source
                .ask(&Request::Verify {
                    member: member.clone(),
                    progress,
                    checkpoints: notes.clone(),
                })
                .await
            {
                Ok(report) => next = verified.add(report),
                Err(error) => {
                    verified.failure = Some(error.to_string().replace("the node refused: ", ""))
                }
            }
        }
        results.push(verified);
    }
    Ok(results)
}

/// Returns the id and name of the member that has anchored the checkpoint's tree.
fn owner_of<'a>(checkpoint: &Checkpoint, status: &'a Status) -> Option<&'a (String, String)> {
    let is_same_tree =
        |note: &str| Checkpoint::parse(note).is_some_and(|one| one.origin == checkpoint.origin);
    let (owner, _) = status.checkpoints.iter().find(|(_, note)| is_same_tree(note))?;
    status.members.iter().find(|(id, _)| id == owner)
}

fn verify_directory(dir: &Path, verifier: &Verifier, notes: &[String]) -> Result<Verified> {
    let read = || format!("read {}", dir.display());
    let (store, anchors) =
        (Store::open_read_only(dir).with_context(read)?, open_checkpoints(notes, verifier)?);
    ensure!(
        !anchors.is_empty() || !store.is_copy_without_requests(),
        "{} is not a whole audit trail: the files of `requests` are missing",
        dir.display()
    );
    if anchors.is_empty() {
        eprint_line("Without --checkpoints, a trail whose end was cut off looks whole.");
    }
    let mut verified = Verified { name: dir.display().to_string(), ..Verified::default() };
    let mut next = Some(Progress::default());
    while let Some(progress) = next {
        let deadline = Instant::now() + Duration::from_secs(3600);
        next = verified
            .add(store.verify((verifier, &anchors), progress, deadline).with_context(read)?);
    }
    Ok(verified)
}

fn open_checkpoints(notes: &[String], verifier: &Verifier) -> Result<Vec<Checkpoint>> {
    let opened = notes.iter().map(|note| verifier.open_checkpoint(note));
    opened
        .collect::<Option<_>>()
        .context("--checkpoints has a checkpoint that this cluster's key did not sign")
}

fn print_result(verified: &Verified) -> Result<()> {
    let Verified { name, records, findings, failure } = verified;
    for finding in findings {
        print_escaped(&format!("{name}: {}", describe(finding)))?;
    }
    print_escaped(&match (failure, findings.len()) {
        (Some(failure), _) => format!("{name}: not verified: {failure}"),
        (None, 0) => format!("{name}: {records} records are as they were written."),
        (None, 1) => format!("{name}: 1 finding in {records} records."),
        (None, count) => format!("{name}: {count} findings in {records} records."),
    })
}

fn describe(finding: &Finding) -> String {
    let Finding { kind, log, first, count, segment, event_id, detail } = finding;
    let records = match count {
        0 | 1 => format!("record {first}"),
        _ => format!("records {first} to {}", first + count - 1),
    };
    let what = match kind {
        FindingKind::Changed => format!("changed: {records}"),
        FindingKind::Missing => format!("missing: {records}"),
        FindingKind::Unproven => format!("unproven: {records}"),
        FindingKind::Added => format!("added: {count} before record {first}"),
        FindingKind::Damaged => "damaged".to_owned(),
    };
    let place = segment
        .map_or(log.as_str().to_owned(), |segment| format!("{}/{segment:012}", log.as_str()));
    let id = event_id.as_ref().map(|id| format!(", with eventID {id}")).unwrap_or_default();
    format!("{place}: {what}{id}{}{detail}", if detail.is_empty() { "" } else { ": " })
}

fn to_json(verified: &Verified) -> Value {
    let Verified { name, records, findings, failure } = verified;
    json!({ "Name": name, "Records": records, "Findings": findings, "Failure": failure })
}

fn check_proof(path: &Path, verifier: &Verifier) -> Result<()> {
    let wrong = |why| anyhow!("{} is not valid: {why}", path.display());
    let proof: Proof = read_text(path)?.parse().map_err(wrong)?;
    let checkpoint = proof.verify(verifier).map_err(wrong)?;
    print_escaped(&escape_invisible(&String::from_utf8_lossy(&proof.record)))?;
    eprint_line(&format!(
        "This is record {} of {}.",
        proof.index,
        output::escape_controls(&checkpoint.origin)
    ));
    Ok(())
}

/// Reads a text file as editors and mail programs may have saved it.
fn read_text(path: &Path) -> Result<String> {
    let text =
        keystead_text_file::read(path).with_context(|| format!("read {}", path.display()))?;
    Ok(text.trim_start().replace("\r\n", "\n"))
}

fn read_verifier(key: &str) -> Result<Verifier> {
    if Path::new(key).exists() {
        return read_text(Path::new(key))?.parse().map_err(|why| anyhow!("--verifier-key: {why}"));
    }
    key.parse().map_err(|why| anyhow!("--verifier-key is neither a file nor a key: {why}"))
}

/// Splits a file into signed notes. Each ends with its lines of signatures.
fn read_notes(path: &Path) -> Result<Vec<String>> {
    let (mut notes, mut is_signed) = (Vec::<String>::new(), true);
    for line in read_text(path)?.lines() {
        let is_signature = line.starts_with("— ");
        if is_signed && !is_signature {
            if line.is_empty() {
                continue;
            }
            notes.push(String::new());
        }
        notes.last_mut().into_iter().for_each(|note| *note += &format!("{line}\n"));
        is_signed = is_signature;
    }
    ensure!(!notes.is_empty(), "{} has no checkpoints", path.display());
    Ok(notes)
}

pub async fn prove(region: &RegionArguments, event_id: &str) -> Result<()> {
    let Ok(id) = event_id.to_ascii_lowercase().parse::<RequestId>() else {
        bail!("{event_id:?} is no event id; `keystead audit search` shows them");
    };
    let proof: String =
        Source::operator(region).await?.ask(&Request::Prove(id.to_string())).await?;
    proof.lines().try_for_each(print_escaped)
}

pub async fn print_key(region: &RegionArguments) -> Result<()> {
    let status: Status = Source::operator(region).await?.ask(&Request::Status).await?;
    print_escaped(&status.verifier_key)
}

pub async fn print_checkpoints(region: &RegionArguments, node: Option<String>) -> Result<()> {
    let status: Status = Source::operator(region).await?.ask(&Request::Status).await?;
    let named = status.members.iter().find(|(_, name)| Some(name) == node.as_ref());
    let id = named.map(|(id, _)| id).or(node.as_ref()).unwrap_or(&status.node);
    let notes: Vec<_> = status.checkpoints.iter().filter(|(node, _)| node == id).collect();
    ensure!(
        !notes.is_empty(),
        "the cluster has no checkpoint of {:?}",
        node.as_ref().unwrap_or(id)
    );
    notes.iter().flat_map(|(_, note)| note.lines()).try_for_each(print_escaped)
}
