//! `keystead audit verify`, `prove`, `key` and `checkpoints`.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail, ensure};
use clap::Args;
use keystead_audit::escape_invisible;
use keystead_audit_api::client::{Verified, ask, coverage_since, verify_member};
use keystead_audit_api::{Request, Status};
use keystead_audit_store::{Adopted, Checkpoint, Finding, FindingKind, Proof, Verifier};
use keystead_terminal::output::{self, OutputFormat, print_escaped};
use keystead_terminal::progress;
use keystead_terminal::prompt::eprint_line;
use keystead_types::RequestId;
use serde_json::{Value, json};

use super::coverage::print_gaps;
use super::files::Files;
use super::filter::parse_time;
use super::source::Source;
use crate::arguments::RegionArguments;

const ADOPTED: &str =
    "found on the disk without a signature, as after a crash or a restore, and signed then";

#[derive(Args)]
pub struct VerifyArguments {
    /// Verify only this member, by name or id.
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    /// Accept gaps that end before this time: an age such as 30d, a date, or a time in RFC 3339.
    #[arg(long, value_name = "TIME", value_parser = parse_time, conflicts_with = "proof")]
    since: Option<u64>,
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
    /// With --directory or --proof: what `keystead audit verifier-keys` prints, or a file with that.
    #[arg(long, value_name = "KEY", requires = "offline", conflicts_with_all = ["node", "data_dir", "config", "profile", "address"])]
    verifier_key: Option<String>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
    #[command(flatten)]
    region: RegionArguments,
}

pub async fn verify(arguments: VerifyArguments) -> Result<()> {
    let VerifyArguments {
        node,
        since,
        checkpoints,
        directory,
        proof,
        verifier_key,
        output,
        region,
    } = arguments;
    // clap does not ask for a required option if that conflicts with one that is given.
    ensure!(
        verifier_key.is_some() == (directory.is_some() || proof.is_some()),
        "--proof and --directory go together with --verifier-key, and with no option for a node"
    );
    let notes = checkpoints.as_deref().map(read_notes).transpose()?.unwrap_or_default();
    let is_one_member = node.is_some();
    let (results, mut source) =
        match (verifier_key.as_deref().map(read_verifier).transpose()?, directory, proof) {
            (Some(verifier), _, Some(path)) => return check_proof(&path, &verifier),
            (Some(verifier), Some(dir), _) => {
                let mut source = open_directory(&dir, verifier, &notes)?;
                (verify_member(&mut source, ("", &dir.to_string_lossy()), &notes).await, source)
            }
            _ => {
                let mut source = Source::operator(&region).await?;
                (verify_members(&mut source, node, &notes).await?, source)
            }
        };
    let coverage = coverage_since(&mut source, since).await?;
    if output == OutputFormat::Json {
        let mut answer = json!({ "Trails": Vec::from_iter(results.iter().map(to_json)) });
        coverage.add_to(&mut answer);
        output::print_object(true, &answer)?;
    } else {
        results.iter().try_for_each(print_result)?;
        print_gaps(&coverage);
    }
    ensure!(
        results.iter().all(|one| one.findings.is_empty()),
        "the audit trail is not as it was written"
    );
    ensure!(results.iter().all(|one| one.failure.is_none()), "not every member was verified");
    ensure!(
        is_one_member || coverage.is_complete(),
        "the audit trail has gaps; to accept them, see `keystead audit gaps`, or give --since a time \
         after the last one"
    );
    Ok(())
}

async fn verify_members(
    source: &mut Source,
    node: Option<String>,
    notes: &[String],
) -> Result<Vec<Verified>> {
    let status: Status = ask(source, &Request::Status).await?;
    let kept = open_checkpoints(notes, &status.verifier_key.parse().map_err(anyhow::Error::msg)?)?;
    let mut members = status.members.clone();
    members.retain(|(id, name)| node.as_ref().is_none_or(|node| node == id || node == name));
    ensure!(
        !members.is_empty(),
        "{:?} is no member; the members are {}",
        node.unwrap_or_default(),
        member_names(&status)
    );
    ensure!(
        notes.is_empty() || members.len() == 1,
        "--checkpoints needs --node, to name the member that signed them"
    );
    if let Some(owner) = kept.iter().find_map(|checkpoint| owner_of(checkpoint, &status)) {
        ensure!(members.contains(owner), "--checkpoints has those of the member {}", owner.1);
    }
    let mut results = Vec::new();
    for (id, name) in &members {
        let verifying = verify_member(source, (id, name), notes);
        results.extend(progress::during("Verifying the audit trail", verifying).await);
    }
    Ok(results)
}

fn member_names(status: &Status) -> String {
    let mut names = Vec::from_iter(status.members.iter().map(|(_, name)| name.as_str()));
    names.sort_unstable();
    output::escape_controls(&names.join(", "))
}

/// Returns the id and name of the member that has anchored the checkpoint's tree.
fn owner_of<'a>(checkpoint: &Checkpoint, status: &'a Status) -> Option<&'a (String, String)> {
    let is_same_tree =
        |note: &str| Checkpoint::parse(note).is_some_and(|one| one.origin == checkpoint.origin);
    let (owner, _) = status.checkpoints.iter().find(|(_, note)| is_same_tree(note))?;
    status.members.iter().find(|(id, _)| id == owner)
}

fn open_directory(dir: &Path, verifier: Verifier, notes: &[String]) -> Result<Source> {
    let (mut files, anchors) =
        (Files::open(&[], &[dir.to_owned()])?, open_checkpoints(notes, &verifier)?);
    ensure!(
        !anchors.is_empty() || !files.stores[0].is_copy_without_requests(),
        "{} is not a whole audit trail: the files of `requests` are missing",
        dir.display()
    );
    if anchors.is_empty() {
        eprint_line("Without --checkpoints, a trail whose end was cut off looks complete.");
    }
    files.verifier = Some(verifier);
    Ok(Source::Files(files))
}

fn open_checkpoints(notes: &[String], verifier: &Verifier) -> Result<Vec<Checkpoint>> {
    let opened = notes.iter().map(|note| verifier.open_checkpoint(note));
    opened
        .collect::<Option<_>>()
        .context("--checkpoints has a checkpoint that this cluster's key did not sign")
}

fn print_result(verified: &Verified) -> Result<()> {
    let Verified { name, records, findings, adopted, failure } = verified;
    for Adopted { log, first, count } in adopted {
        print_escaped(&format!(
            "{name}: {}: adopted: {}: {ADOPTED}",
            log.as_str(),
            numbers(*first, *count)
        ))?;
    }
    for finding in findings {
        print_escaped(&format!("{name}: {}", describe(finding)))?;
    }
    print_escaped(&match (failure, findings.len()) {
        (Some(failure), _) => format!("{name}: not verified: {failure}"),
        (None, 0) if !adopted.is_empty() => {
            format!("{name}: {records} records are as they were written or adopted.")
        }
        (None, 0) => format!("{name}: {records} records are as they were written."),
        (None, 1) => format!("{name}: 1 finding in {records} records."),
        (None, count) => format!("{name}: {count} findings in {records} records."),
    })
}

fn numbers(first: u64, count: u64) -> String {
    match count {
        0 | 1 => format!("record {first}"),
        _ => format!("records {first} to {}", first + count - 1),
    }
}

fn describe(finding: &Finding) -> String {
    let Finding { kind, log, first, count, segment, event_id, detail } = finding;
    let records = numbers(*first, *count);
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
    let Verified { name, records, findings, adopted, failure } = verified;
    json!({
        "Name": name,
        "Records": records,
        "Findings": findings,
        "Adopted": adopted,
        "Failure": failure,
    })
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
    note_adoption(&proof);
    Ok(())
}

fn note_adoption(proof: &Proof) {
    if proof.is_adopted() {
        eprint_line(&format!("The record was adopted: {ADOPTED}."));
    }
}

/// Reads a text file as editors and mail programs may have saved it.
fn read_text(path: &Path) -> Result<String> {
    let text =
        keystead_files::text::read(path).with_context(|| format!("read {}", path.display()))?;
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
        ask(&mut Source::operator(region).await?, &Request::Prove(id.to_string())).await?;
    proof.parse().iter().for_each(note_adoption);
    print_lines(proof.lines(), &json!({ "EventId": id.to_string(), "Proof": proof }))
}

/// Prints `json` after `--json`, and otherwise the lines.
fn print_lines<'a>(mut lines: impl Iterator<Item = &'a str>, json: &Value) -> Result<()> {
    if output::wants_json() {
        return output::print_json_result(json);
    }
    lines.try_for_each(print_escaped)
}

pub async fn print_key(region: &RegionArguments) -> Result<()> {
    let status: Status = ask(&mut Source::operator(region).await?, &Request::Status).await?;
    let keys = status.verifier_key.lines();
    print_lines(keys.clone(), &json!({ "VerifierKeys": Vec::from_iter(keys) }))
}

pub async fn print_checkpoints(region: &RegionArguments, node: Option<String>) -> Result<()> {
    let status: Status = ask(&mut Source::operator(region).await?, &Request::Status).await?;
    let named = status
        .members
        .iter()
        .chain(&status.former_members)
        .find(|(_, name)| Some(name) == node.as_ref());
    let id = named.map(|(id, _)| id).or(node.as_ref()).unwrap_or(&status.node);
    let notes: Vec<_> = status.checkpoints.iter().filter(|(node, _)| node == id).collect();
    ensure!(
        !notes.is_empty(),
        "the cluster has no checkpoint of {:?}; the members are {}",
        node.as_ref().unwrap_or(id),
        member_names(&status)
    );
    let notes = Vec::from_iter(notes.into_iter().map(|(_, note)| note));
    let json = json!({ "NodeId": id, "Checkpoints": notes });
    print_lines(notes.iter().flat_map(|note| note.lines()), &json)
}
