//! Measures the start and the memory of a node with many keys.
//!
//! Three million calls would take long, so this applies the commands itself and writes the result to
//! the node's disk. The node then builds its snapshot. Its log is empty.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use fastrand::Rng;
use keystead_crypto::keyring::Keyring;
use keystead_crypto::material::{KeyMaterial, MaterialBinding};
use keystead_crypto::seal;
use keystead_lifecycle::boot::{DATABASE_DIR, SNAPSHOTS_DIR};
use keystead_raft::traits::Store;
use keystead_raft::{Member, NodeMetadata, RocksStore, SnapshotStore, offline};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, outcome};
use keystead_state_machine::{Command, Key, View, apply};
use keystead_types::{GrantOperation, KeyId};
use serde_json::json;

use super::bench::with_release;
use super::rounds::median;
use super::{CheckReport, CommonArgs};
use crate::client::Client;
use crate::node::{ACCOUNT, Mode, Node};

/// How long a node gets for its work after the start, before its memory is read.
const SETTLING_TIME: Duration = Duration::from_secs(10);
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(600);

/// Arguments of `bench-start`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: CommonArgs,
    /// Number of keys, each with an alias, a tag and a grant.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(20_000..))]
    keys: u32,
    /// Number of starts of each program.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// A released program to measure, too. It goes first, because the other one upgrades the data.
    #[arg(long, value_name = "FILE")]
    released: Option<PathBuf>,
}

pub async fn run(options: &Options) -> Result<CheckReport> {
    let programs = Vec::from_iter(options.released.iter().chain([&options.common.binary]));
    let mut node = Node::start(programs[0], Mode::Server).await?;
    Client::new(node.target().clone()).create_key(&json!({})).await?;
    let empty_bytes = node.resident_bytes()?;
    node.kill()?;
    add_keys(&node, options)?;
    node.restart().await?;
    wait_for_snapshot(&node).await?;

    let mut results = Vec::new();
    for program in programs {
        node.switch_program(program)?;
        let mut seconds = Vec::new();
        for _ in 0..options.rounds {
            node.kill()?;
            let begun = Instant::now();
            node.restart().await?;
            seconds.push(begun.elapsed().as_secs_f64());
        }
        let last = json!({ "KeyId": alias_name(options.keys - 1), "Plaintext": "AAAA" });
        Client::new(node.target().clone()).call_ok("Encrypt", &last).await?;
        tokio::time::sleep(SETTLING_TIME).await;
        let bytes = node.resident_bytes()?.saturating_sub(empty_bytes) / u64::from(options.keys);
        results.push((bytes, median(seconds.into_iter())));
    }
    let (own, released) = (results.pop().context("no program")?, results.pop());
    let bytes = |(bytes, _)| format!("{bytes} bytes");
    let times = released
        .map(|(_, seconds)| format!("{seconds:.1} s, {:.1} times as long", seconds / own.1));
    let figures = [
        with_release(bytes(own), released.map(bytes)),
        with_release(format!("{} keys in {:.1} s", options.keys, own.1), times),
    ];
    Ok(CheckReport { summary: figures.join("; "), violations: Vec::new() })
}

async fn wait_for_snapshot(node: &Node) -> Result<()> {
    let (folder, begun) = (node.path("data").join(SNAPSHOTS_DIR), Instant::now());
    let is_snapshot = |entry: fs::DirEntry| entry.path().extension() == Some("snapshot".as_ref());
    while !fs::read_dir(&folder)?.flatten().any(is_snapshot) {
        ensure!(begun.elapsed() < SNAPSHOT_TIMEOUT, "the node builds no snapshot");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}

/// Replaces the database of a stopped node with one that also has the keys.
fn add_keys(node: &Node, options: &Options) -> Result<()> {
    let database = node.path("data").join(DATABASE_DIR);
    let store: Arc<dyn Store> = Arc::new(RocksStore::open(&database)?);
    let format = NodeMetadata::read(&*store)?.context("the directory belongs to no cluster")?;
    let seals = [seal::file::open(&node.path("seal.key"))?];
    let root = seal::unseal(&seals, &format.wrapped_root_keys, format.cluster_id)?;
    let keyring = Arc::new(Keyring::new(&root)?);
    let found = offline::read(&format, &store, SnapshotStore::in_memory(), keyring.clone())?;
    store.close()?;

    let (mut view, mut rng) = (found.view, Rng::with_seed(options.common.seed));
    for domain in view.domain_keys() {
        keyring.add_domain_key(domain.epoch, &domain.wrapped)?;
    }
    let first = view.all_keys(None).next().context("the node has no key")?.clone();
    for number in 0..options.keys {
        for operation in commands_of_key(&first, alias_name(number), &keyring, &mut rng)? {
            run_command(&mut view, operation)?;
        }
    }

    fs::remove_dir_all(&database)?;
    let store = RocksStore::open(&database)?;
    offline::write(&format, Member::default(), &store, keyring, (&view, found.last_log_term + 1))?;
    Ok(store.close()?)
}

fn alias_name(number: u32) -> String {
    format!("alias/stays-{number}")
}

/// Returns the commands for a key that is like `first`, and has a tag, an alias and a grant.
fn commands_of_key(
    first: &Key,
    alias: String,
    keyring: &Keyring,
    rng: &mut Rng,
) -> Result<[Operation; 3]> {
    let Key { account, spec, usage, origin, .. } = *first;
    let key_id = KeyId::from_random(rng.u128(..).to_be_bytes(), false);
    let material = KeyMaterial::generate(spec)?;
    let material_id = material.id(&key_id, spec)?;
    let binding = MaterialBinding { account, key_id, material_id, spec, usage, origin };
    let material = proto::MaterialRecord {
        id: material_id.bytes().to_vec(),
        wrapped: keyring.wrap_material(&binding, &material)?,
        origin: origin.code().into(),
        state: proto::MaterialState::Current.into(),
        ..Default::default()
    };
    let key = proto::CreateKey {
        key: Some(key_id.into()),
        account: account.number(),
        spec: spec.code().into(),
        usage: usage.code().into(),
        origin: origin.code().into(),
        material: Some(material),
        policy: first.policy.text.clone(),
        tags: [("name".to_owned(), alias.clone())].into(),
        ..Default::default()
    };
    let root = proto::GrantPrincipalRecord {
        name: format!("arn:aws:iam::{ACCOUNT}:root"),
        unique_id: String::new(),
    };
    let grant = proto::GrantRecord {
        id: std::iter::repeat_with(|| rng.u8(..)).take(32).collect(),
        key_id: key_id.bytes().to_vec(),
        issuing_account: account.number(),
        grantee: Some(root.clone()),
        retiring: Some(root),
        operations: vec![GrantOperation::Encrypt.code().into()],
        ..Default::default()
    };
    let alias =
        proto::CreateAlias { account: account.number(), name: alias, target: Some(key_id.into()) };
    Ok([
        Operation::CreateKey(key),
        Operation::CreateAlias(alias),
        Operation::CreateGrant(proto::CreateGrant { grant: Some(grant) }),
    ])
}

fn run_command(view: &mut View, operation: Operation) -> Result<()> {
    let command =
        Command { authorised_at: u64::MAX, operation: Some(operation), ..Command::default() };
    let result = apply(view, view.applied_index() + 1, &command)?.outcome.result;
    let is_refused =
        matches!(result, Some(outcome::Result::Rejected(_) | outcome::Result::Stale(_)));
    ensure!(!is_refused, "{result:?}");
    Ok(())
}
