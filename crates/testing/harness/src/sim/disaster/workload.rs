//! What clients and the scheduler do during the disasters.

use std::time::Duration;

use anyhow::{Context, Result};
use fastrand::Rng;
use keystead_crypto::material::{KeyMaterial, MaterialBinding};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::{CLUSTER_VERSION, RecordId, Revocation, View, proto};
use keystead_types::{AccountId, KeyId, KeySpec, KeyState, KeyUsage, MaterialId, Origin};
use tokio::time::sleep;

use super::change::Change;
use super::judge::served_view;
use super::site::Site;
use crate::sim::commands::{access_key_of, create_account};
use crate::sim::host::{Host, RunningNode};
use crate::sim::key_commands::{KEY_OWNER, create_key, key_id, propose, propose_patiently};
use crate::sim::world::World;

const SCHEDULER_INTERVAL: Duration = Duration::from_secs(1);
/// Clients schedule the deletion of one key in this many.
const DOOMED_ONE_IN: u8 = 10;

/// Raises the cluster version, schedules the deletion of a key, and starts the archive and the backups.
pub(super) async fn prepare(site: &Site) -> Result<()> {
    let first = &site.members()[0];
    let view = served_view(first).await.context("the new Region does not serve")?;
    for key in view.domain_keys() {
        site.world.cluster.keyring.add_domain_key(key.epoch, &key.wrapped)?;
    }
    let raise = Operation::RaiseVersion(proto::RaiseVersion { version: CLUSTER_VERSION });
    let key = create_wrapped_key(&site.world, key_id(0))?;
    for operation in [raise, new_account(KEY_OWNER)?, key, schedule_deletion(key_id(0), 7)] {
        propose_patiently(first, operation).await?;
    }
    for host in site.members() {
        site.bucket.start_archiving(host);
        let view = served_view(host).await.context("a member of the new Region does not serve")?;
        site.bucket.add_backup(host, view)?;
    }
    Ok(())
}

/// Makes changes through random nodes: in bursts, or so slowly that the cluster is idle.
pub(super) async fn make_changes(site: &Site, mut rng: Rng) -> Result<()> {
    let longest_pause_ms = [600, 2000, 10_000][rng.usize(0..3)];
    loop {
        sleep(Duration::from_millis(rng.u64(5..longest_pause_ms))).await;
        let Some((id, _)) = site.world.random_running_node(&mut rng) else { continue };
        if !site.is_idle.get() {
            make_change(site, &site.world.hosts[id], &mut rng).await?;
        }
    }
}

/// Creates a key or an access key, or revokes one, if the host serves.
pub(super) async fn make_change(site: &Site, host: &Host, rng: &mut Rng) -> Result<()> {
    let Some(view) = served_view(host).await else { return Ok(()) };
    let number = site.last_number.get() + 1;
    site.last_number.set(number);
    let revocation = match rng.u8(..10) {
        0 => {
            // Nothing depends on whether this is done.
            let _ = propose(host, new_account(number)?).await;
            return Ok(());
        }
        1..4 => rng.choice(possible_revocations(&view)),
        _ => None,
    };
    let change = revocation.unwrap_or(Change::KeyCreated(key_id(number.into())));
    if let Change::KeyCreated(key) = change {
        site.judge.note_request(key, host.id);
    }
    let Ok(index) = propose(host, operation_for(&site.world, change)?).await else { return Ok(()) };
    site.world.trace_event(format!("{change} at index {index} through host {}", host.id));
    site.plan_judge.note_acknowledged(change);
    let Change::KeyCreated(key) = change else {
        site.world.increment_counter("revocations acknowledged");
        return Ok(());
    };
    site.judge.note_acknowledged(key, index, host.id);
    if rng.u8(..DOOMED_ONE_IN) == 0 {
        // Whether this is done or not, the key must stay.
        let _ = propose(host, schedule_deletion(key, rng.u32(7..=30))).await;
    }
    Ok(())
}

fn possible_revocations(view: &View) -> Vec<Change> {
    let enabled = view.all_keys(None).filter(|key| key.state == KeyState::Enabled);
    let mut found = Vec::from_iter(enabled.map(|key| Change::KeyDisabled(key.id)));
    let deletions = view.accounts().map(|account| Change::AccessKeyDeleted(account.id.number()));
    found.extend(deletions.filter(|deletion| !deletion.is_in(view)));
    found.sort();
    found
}

/// Returns the change that repeats a line of the command's list. The workload has no sessions,
/// and changes no policy, tag or material of a key.
pub(super) fn parse_revocation(revocation: &Revocation) -> Option<Change> {
    match &revocation.subject {
        RecordId::Key(key) => Some(Change::KeyDisabled(*key)),
        RecordId::AccessKey(id) => {
            let account = id.as_str().trim_start_matches(char::is_alphabetic);
            account.parse().ok().map(Change::AccessKeyDeleted)
        }
        _ => None,
    }
}

pub(super) fn operation_for(world: &World, change: Change) -> Result<Operation> {
    Ok(match change {
        Change::KeyCreated(key) => create_wrapped_key(world, key)?,
        Change::KeyDisabled(key) => {
            Operation::DisableKey(proto::DisableKey { key: Some(key.into()) })
        }
        Change::AccessKeyDeleted(account) => Operation::DeleteAccessKey(proto::DeleteAccessKey {
            account,
            user: String::new(),
            access_key_id: access_key_of(account),
        }),
    })
}

fn new_account(number: u64) -> Result<Operation> {
    create_account(number).operation.context("a command without an operation")
}

/// The material is real, because a salvage unwraps it.
fn create_wrapped_key(world: &World, key: KeyId) -> Result<Operation> {
    let mut operation = create_key(key);
    if let Operation::CreateKey(proto::CreateKey { material: Some(record), .. }) = &mut operation {
        let binding = MaterialBinding {
            account: AccountId::from_number(KEY_OWNER).context("an invalid account")?,
            key_id: key,
            material_id: MaterialId::new(record.id[..].try_into()?),
            spec: KeySpec::SymmetricDefault,
            usage: KeyUsage::EncryptDecrypt,
            origin: Origin::AwsKms,
        };
        let material = KeyMaterial::generate(binding.spec)?;
        record.wrapped = world.cluster.keyring.wrap_material(&binding, &material)?;
    }
    Ok(operation)
}

/// Proposes the deletion of each key whose date the clocks have reached. `apply` decides.
pub(super) async fn delete_keys_when_due(world: &World) {
    loop {
        sleep(SCHEDULER_INTERVAL).await;
        for host in &world.hosts {
            let Some(leader) = host.running_node().filter(RunningNode::is_leader) else { continue };
            let (view, now) = (leader.node.view(), leader.node.majority_time());
            let keys = Vec::from_iter(view.deletion_dates_reached(now).map(Into::into));
            if !keys.is_empty() {
                world.increment_counter("early deletions proposed");
                let _ =
                    propose(host, Operation::DeleteDueKeys(proto::DeleteDueKeys { keys })).await;
            }
        }
    }
}

fn schedule_deletion(key: KeyId, window_days: u32) -> Operation {
    Operation::ScheduleKeyDeletion(proto::ScheduleKeyDeletion {
        key: Some(key.into()),
        window_days,
    })
}
