//! Runs races between using a key and revoking the right to use it. Each `RaceRunner` is one
//! "lane": it runs its races one after the other, concurrently with the other lanes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use futures::future::{join, join_all};
use keystead_api::Wire;
use tokio::sync::watch;

use super::clock::Clock;
use super::iam_fixture::IamFixture;
use super::owner::{AccountOwner, AcknowledgedCall};
use super::right::{KINDS, RevocationKind, Right};
use super::worker::{UseLog, Worker};
use crate::checkers::race::{self, Findings, Race, UseOutcome};
use crate::checks::revocation::setup::Principals;
use crate::checks::worker_rng;
use crate::client::AccessKey;
use crate::cluster::{Cluster, NODES};
use crate::kms::KmsClient;

/// How long a client waits for a response. Most leader elections take less time.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(1500);
/// How long to wait for the first successful use of a newly given right.
const FIRST_USE_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest time from the first use to the revocation, in milliseconds.
const MAX_REVOCATION_DELAY_MS: u64 = 60;

pub(super) struct RaceRunner {
    clock: Clock,
    rng: Rng,
    lane_index: usize,
    owner: AccountOwner,
    user_clients: Vec<KmsClient>,
    other_account_root_key: AccessKey,
    races_left: Arc<AtomicUsize>,
    results: RaceResults,
}

#[derive(Default)]
pub(super) struct RaceResults {
    pub(super) race_counts: BTreeMap<RevocationKind, usize>,
    pub(super) findings: Findings,
    pub(super) unexpected_errors: BTreeMap<String, usize>,
    /// The number of retries that found their grant or IAM entity already deleted.
    pub(super) already_deleted_count: usize,
    /// The errors of the races that did not finish.
    pub(super) race_errors: Vec<String>,
}

impl RaceRunner {
    /// Creates a runner that runs races until the shared counter `races_left` reaches zero.
    pub(super) fn new(
        cluster: &Cluster,
        lane_index: usize,
        seed: u64,
        clock: Clock,
        tenant_key: AccessKey,
        races_left: Arc<AtomicUsize>,
    ) -> Self {
        let mut rng = worker_rng(seed, lane_index);
        let wire = if lane_index.is_multiple_of(2) { Wire::AwsJson } else { Wire::Proto };
        let owner = AccountOwner::new(cluster, wire, clock, rng.fork());
        // Users call over AWS JSON, because the races need access keys, which gRPC does not use.
        let user = |node| {
            KmsClient::new(cluster.target(node, Wire::AwsJson), Wire::AwsJson, REQUEST_TIMEOUT)
        };
        let user_clients = (0..NODES).map(user).collect();
        Self {
            clock,
            rng,
            lane_index,
            owner,
            user_clients,
            other_account_root_key: tenant_key,
            races_left,
            results: RaceResults::default(),
        }
    }

    pub(super) async fn run(mut self) -> RaceResults {
        match IamFixture::create(&mut self.owner, self.lane_index).await {
            Ok(iam_fixture) => {
                let tenant_key = self.other_account_root_key.clone();
                self.run_races(&Principals { other_account_access_key: tenant_key, iam_fixture })
                    .await;
            }
            Err(error) => self.results.race_errors.push(format!("before the races: {error:#}")),
        }
        self.results.already_deleted_count = self.owner.already_deleted_count;
        self.results
    }

    async fn run_races(&mut self, principals: &Principals) {
        let take = |races_left: usize| races_left.checked_sub(1);
        while let Ok(races_left) =
            self.races_left.try_update(Ordering::Relaxed, Ordering::Relaxed, take)
        {
            let kind = KINDS[races_left % KINDS.len()];
            match self.run_race(kind, principals).await {
                Ok(findings) => {
                    *self.results.race_counts.entry(kind).or_default() += 1;
                    self.results.findings.merge(findings);
                }
                Err(error) => self.results.race_errors.push(format!("{}: {error:#}", kind.name())),
            }
        }
    }

    async fn run_race(
        &mut self,
        kind: RevocationKind,
        principals: &Principals,
    ) -> Result<Findings> {
        let right = kind.set_up_right(&mut self.owner, principals).await?;
        for user in &mut self.user_clients {
            user.set_access_key(&right.holder_access_key);
        }
        let first = self.wait_for_first_use(&right).await?;
        let ciphertext = first.ciphertext;
        let (revoked_tx, revoked_rx) = watch::channel(false);
        let workers: Vec<_> = workers(&mut self.user_clients, &mut self.rng, self.clock, &right)
            .map(|mut worker| {
                worker.ciphertext.clone_from(&ciphertext);
                worker.run(revoked_rx.clone())
            })
            .collect();
        let revoking = revoke_after_delay(&mut self.owner, &right, &revoked_tx);
        let (revoked, log) = join(revoking, join_all(workers)).await;
        let mut all = first.log;
        log.into_iter().for_each(|log| all.merge(log));
        for (what, times) in all.unexpected_errors {
            *self.results.unexpected_errors.entry(what).or_default() += times;
        }
        let AcknowledgedCall {
            invoked_at: invoked,
            acknowledged_at: acknowledged,
            log_index: index,
            ..
        } = revoked?;
        let kind = kind.name();
        Ok(race::check(&Race {
            kind,
            invoked_at: invoked,
            acknowledged_at: acknowledged,
            index,
            uses: all.uses,
        }))
    }

    /// Calls Encrypt through random nodes until it succeeds, to show that the right exists.
    async fn wait_for_first_use(&mut self, right: &Right) -> Result<FirstUse> {
        let start = Instant::now();
        let mut log = UseLog::default();
        loop {
            let node = self.rng.usize(..NODES);
            let worker =
                workers(&mut self.user_clients, &mut self.rng, self.clock, right).nth(node);
            let mut worker = worker.context("there is no such node")?;
            worker.encrypt().await;
            let (ciphertext, new) = (worker.ciphertext, worker.log);
            let outcome = new.uses.last().map(|one| one.outcome);
            log.merge(new);
            if ciphertext.is_some() {
                return Ok(FirstUse { ciphertext, log });
            }
            ensure!(outcome != Some(UseOutcome::Refused), "a right that was given is not there");
            ensure!(
                start.elapsed() < FIRST_USE_TIMEOUT,
                "no use succeeded in {FIRST_USE_TIMEOUT:?}"
            );
        }
    }
}

struct FirstUse {
    ciphertext: Option<bytes::Bytes>,
    log: UseLog,
}

/// Returns one worker per node. All workers use the KMS key that `right` applies to.
fn workers<'a>(
    users: &'a mut [KmsClient],
    rng: &'a mut Rng,
    clock: Clock,
    right: &'a Right,
) -> impl Iterator<Item = Worker<'a>> {
    users.iter_mut().enumerate().map(move |(node, client)| Worker {
        node,
        client,
        clock,
        rng: rng.fork(),
        key: &right.key_arn,
        ciphertext: None,
        mutation: right.allowed_mutation,
        log: UseLog::default(),
    })
}

/// Revokes a right after a random delay. Then notifies the workers, even if the revocation failed.
async fn revoke_after_delay(
    owner: &mut AccountOwner,
    right: &Right,
    revoked_tx: &watch::Sender<bool>,
) -> Result<AcknowledgedCall<()>> {
    let lead = Duration::from_millis(owner.rng().u64(..=MAX_REVOCATION_DELAY_MS));
    tokio::time::sleep(lead).await;
    let revoked = right.revoke(owner).await;
    revoked_tx.send_replace(true);
    revoked
}

impl RaceResults {
    pub(super) fn add(&mut self, other: Self) {
        for (kind, times) in other.race_counts {
            *self.race_counts.entry(kind).or_default() += times;
        }
        self.findings.merge(other.findings);
        for (what, times) in other.unexpected_errors {
            *self.unexpected_errors.entry(what).or_default() += times;
        }
        self.already_deleted_count += other.already_deleted_count;
        self.race_errors.extend(other.race_errors);
    }
}
