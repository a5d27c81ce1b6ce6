//! Simulates the archive: the members' real writers, a [`store`] with outages, and clients that create,
//! rotate and use keys. Odd seeds have the strict setting. At the end, all disks return from snapshots.

mod judge;
mod store;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use judge::Judge;
use keystead_backups::archive::{ArchivePlace, Retention, write_forever};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::{CLUSTER_VERSION, View, proto};
use keystead_types::KeyId;
use store::{Outage, Store};
use tokio::time::{Instant, sleep};

use super::commands::create_account;
use super::derive_seed;
use super::fault_schedule::MEMBER_COUNT;
use super::key_commands::{KEY_OWNER, create_key, key_id, material, propose, propose_patiently};
use super::network::HostId;
use super::run::{Report, build_report, new_runtime};
use super::world::World;

const HOSTS: std::ops::Range<HostId> = 0..MEMBER_COUNT;
const OUTAGES: [Outage; 4] =
    [Outage::Refuses, Outage::Hangs, Outage::RefusesWrites, Outage::LosesAnswers];
const RETENTION: Retention = Retention { base_interval: Duration::from_secs(8), bases: 2 };
const QUIET_MINUTES: u32 = 2;

struct Site {
    world: Arc<World>,
    store: Store,
    judge: Judge,
    keys: RefCell<Vec<KeyId>>,
    places: RefCell<BTreeMap<HostId, Arc<ArchivePlace>>>,
}

/// Runs one simulation of the archive on this thread.
///
/// # Errors
/// The Region could not be bootstrapped, before any fault was injected.
pub fn run(seed: u64, steps: usize) -> Result<Report> {
    new_runtime(seed)?.block_on(async {
        let rng = |stream| Rng::with_seed(derive_seed(seed, &[6, stream]));
        let (world, store) = (World::new(seed, MEMBER_COUNT)?, Store::new(rng(0)));
        world.bootstrap().await?;
        let judge = Judge::new(Arc::clone(&world), store.clone(), seed % 2 == 1);
        let site =
            Site { world, store, judge, keys: RefCell::default(), places: RefCell::default() };
        site.prepare().await?;
        let story = async {
            tokio::select! {
                biased;
                ended = site.inject_faults(steps, rng(1)) => ended?,
                () = site.change_keys(rng(2)) => {}
                failed = site.use_keys(rng(3)) => failed?,
                failed = site.lose_site_often(rng(4)) => failed?,
            }
            if seed % 8 < 2 {
                site.count_quiet_writes().await?;
            }
            if seed % 4 == 2 {
                site.let_a_follower_find_damage().await?;
            }
            site.roll_all_disks_back(rng(5)).await
        };
        if let Err(violation) = Box::pin(story).await {
            site.world.ledger().record_violation(format!("{violation:#}"));
        }
        site.world.stop();
        Ok(build_report(&site.world))
    })
}

async fn pause(rng: &mut Rng, most_ms: u64) {
    sleep(Duration::from_millis(rng.u64(1..most_ms))).await;
}

impl Site {
    async fn prepare(&self) -> Result<()> {
        let raise = Operation::RaiseVersion(proto::RaiseVersion { version: CLUSTER_VERSION });
        let account =
            create_account(KEY_OWNER).operation.context("a command without an operation")?;
        let strict = proto::SetStrictArchive { node_id: 1, strict: self.judge.is_strict };
        for operation in [raise, account, Operation::SetStrictArchive(strict)] {
            propose_patiently(&self.world.hosts[0], operation).await?;
        }
        HOSTS.for_each(|host| self.start_writer(host));
        sleep(Duration::from_secs(2)).await;
        self.judge.calm_since.set(Some(Instant::now()));
        Ok(())
    }

    async fn start(&self, host: HostId) {
        self.world.start_node(host).await;
        self.start_writer(host);
    }

    fn start_writer(&self, host: HostId) {
        let Some(running) = self.world.hosts[host].running_node() else { return };
        let place = ArchivePlace::new(self.store.storage(), RETENTION);
        let keyring = Arc::clone(&self.world.cluster.keyring);
        place.hold_reads(&running.node);
        self.places.borrow_mut().insert(host, Arc::clone(&place));
        tokio::spawn(async move {
            running.unless_crashed(write_forever(&running.node, &keyring, &place)).await
        });
    }

    async fn served_view(&self, host: HostId, within: Duration) -> Option<Arc<View>> {
        let running = self.world.hosts[host].running_node()?;
        running.unless_crashed(running.node.barrier(Instant::now() + within)).await?.ok()
    }

    async fn wait_until_all_serve(&self) -> Result<()> {
        let deadline = Instant::now() + Duration::from_secs(20);
        for host in HOSTS {
            while self.served_view(host, Duration::from_secs(1)).await.is_none() {
                ensure!(Instant::now() < deadline, "host {host} does not serve");
                sleep(Duration::from_millis(100)).await;
            }
        }
        Ok(())
    }

    async fn inject_faults(&self, steps: usize, mut rng: Rng) -> Result<()> {
        for _ in 0..steps {
            let outage = rng.choice(OUTAGES).filter(|_| rng.u8(..3) == 0);
            let loses_power = rng.u8(..6) == 0;
            if outage.is_some() || loses_power {
                self.judge.calm_since.set(None);
            }
            self.world.trace_event(format!("outage: {outage:?}"));
            self.store.lock().outage = outage;
            if outage.is_some() {
                self.world.increment_counter("outages of the store");
                pause(&mut rng, 20_000).await;
            }
            match self.world.leader() {
                _ if loses_power => self.restart(&Vec::from_iter(HOSTS), &mut rng).await,
                Some(leader) if rng.bool() => self.restart(&[leader], &mut rng).await,
                Some(leader) => self.isolate(leader, &mut rng).await,
                None => {}
            }
            self.wait_until_all_serve().await?;
            self.store.lock().outage = None;
            if outage == Some(Outage::Refuses) {
                // The nodes have backed off, and learn of the store's return with their next request.
                sleep(keystead_object_store::MAX_OUTAGE_PAUSE).await;
            }
            self.judge.calm_since.set(self.judge.calm_since.get().or(Some(Instant::now())));
            sleep(Duration::from_secs(2)).await;
            pause(&mut rng, 2000).await;
        }
        if self.store.lock().removals > 0 {
            self.world.increment_counter("archives shortened");
        }
        Ok(())
    }

    async fn restart(&self, hosts: &[HostId], rng: &mut Rng) {
        hosts.iter().for_each(|host| self.world.crash(*host));
        pause(rng, 4000).await;
        for host in hosts {
            self.start(*host).await;
        }
    }

    /// The former leader still reaches the store.
    async fn isolate(&self, host: HostId, rng: &mut Rng) {
        self.world.increment_counter("cuts of a leader");
        self.world.trace_event(format!("host {host} is cut off"));
        let links =
            HOSTS.filter(|other| *other != host).flat_map(|other| [(host, other), (other, host)]);
        links.clone().for_each(|(from, to)| self.world.network.cut(from, to));
        pause(rng, 4000).await;
        links.for_each(|(from, to)| self.world.network.uncut(from, to));
    }

    /// Unlike a real node, this does not ask the store first. So new material also meets outages.
    async fn change_keys(&self, mut rng: Rng) {
        for new in (1..).map(key_id) {
            pause(&mut rng, 700).await;
            let old = rng.choice(self.keys.borrow().iter().rev().take(5).copied());
            let operation = match old.filter(|_| rng.bool()) {
                Some(key) => Operation::RotateKey(proto::RotateKey {
                    key: Some(key.into()),
                    material: Some(material(new)),
                    has_transit_limits: false,
                }),
                None => {
                    self.keys.borrow_mut().push(new);
                    create_key(new)
                }
            };
            if let Ok(index) = propose(&self.world.hosts[rng.usize(HOSTS)], operation).await {
                self.world.trace_event(format!("entry {index} is acknowledged"));
                self.judge.note_acknowledged(index);
            }
        }
    }

    async fn use_keys(&self, mut rng: Rng) -> Result<()> {
        loop {
            pause(&mut rng, 100).await;
            let Some(view) = self.served_view(rng.usize(HOSTS), Duration::from_millis(200)).await
            else {
                continue;
            };
            let newest = Vec::from_iter(self.keys.borrow().iter().rev().take(5).copied());
            for key in newest.iter().filter_map(|id| view.key(id)) {
                let Some(chosen) = view.strict_archive().material_for_encryption(key) else {
                    ensure!(
                        !self.judge.has_served(key.id),
                        "key {} has served, and now waits",
                        key.id
                    );
                    continue;
                };
                if Some(chosen) != key.current_material() {
                    self.world.increment_counter("uses of earlier material");
                }
                self.judge.note_use(key.id, chosen.id).await?;
            }
        }
    }

    async fn lose_site_often(&self, mut rng: Rng) -> Result<()> {
        loop {
            pause(&mut rng, 800).await;
            self.judge.lose_site().await?;
        }
    }

    /// Each segment of bookkeeping is followed by a base here, because bases are due so often.
    async fn count_quiet_writes(&self) -> Result<()> {
        sleep(Duration::from_secs(10)).await;
        let before = self.store.lock().writes;
        for _ in 0..QUIET_MINUTES * 6 {
            let report = Operation::RecordKeyUses(proto::RecordKeyUses::default());
            propose_patiently(&self.world.hosts[0], report).await?;
            sleep(Duration::from_secs(10)).await;
        }
        let writes = self.store.lock().writes - before;
        self.world.increment_counter("quiet periods");
        ensure!(
            (1..=2 * u64::from(QUIET_MINUTES)).contains(&writes),
            "{writes} objects without a change"
        );
        Ok(())
    }

    /// Only one follower archives, and no client changes anything.
    async fn let_a_follower_find_damage(&self) -> Result<()> {
        HOSTS.for_each(|host| self.world.crash(host));
        for host in HOSTS {
            self.world.start_node(host).await;
        }
        self.wait_until_all_serve().await?;
        let follower = (self.world.leader().context("no leader")? + 1) % MEMBER_COUNT;
        self.start_writer(follower);
        sleep(RETENTION.base_interval).await;
        let damaged = self.store.newest_base().context("no base")?;
        self.store.invert(&damaged);
        sleep(RETENTION.base_interval * 2).await;
        ensure!(self.store.newest_base().as_ref() > Some(&damaged), "no base follows the damage");
        self.store.invert(&damaged);
        HOSTS.filter(|host| *host != follower).for_each(|host| self.start_writer(host));
        self.wait_until_all_serve().await
    }

    /// A cluster that has begun to serve is not stopped by the archive, also when a member restarts.
    async fn alert_and_keep_serving(&self) -> Result<()> {
        let removals = self.store.lock().removals;
        sleep(RETENTION.base_interval * 2).await;
        self.world.crash(1);
        self.start(1).await;
        sleep(RETENTION.base_interval * 2).await;
        for host in HOSTS {
            let view = self.served_view(host, Duration::from_secs(5)).await;
            let view = view.with_context(|| format!("the archive has stopped host {host}"))?;
            let conflicts = self.places.borrow()[&host].status().conflicts(&view);
            ensure!(!conflicts.is_empty(), "host {host} does not alert");
        }
        ensure!(self.store.lock().removals == removals, "files of another history were removed");
        self.world.increment_counter("rollbacks found out");
        Ok(())
    }

    async fn roll_all_disks_back(&self, mut rng: Rng) -> Result<()> {
        let (hosts, lost) = (&self.world.hosts[HOSTS], key_id(0));
        let images = Vec::from_iter(hosts.iter().map(|host| host.take_image()));
        propose_patiently(&hosts[0], create_key(lost)).await?;
        sleep(Duration::from_secs(2)).await;
        let view =
            self.served_view(0, Duration::from_secs(2)).await.context("host 0 does not serve")?;
        ensure!(!view.strict_archive().waits_for(u64::MAX), "material still waits for the archive");
        HOSTS.for_each(|host| self.world.crash(host));
        let starts_blind = rng.bool();
        self.store.lock().outage = starts_blind.then_some(Outage::Refuses);
        for (host, image) in hosts.iter().zip(&images) {
            ensure!(host.put_back(image), "host {} is not stopped", host.id);
            self.start(host.id).await;
        }
        if starts_blind {
            self.wait_until_all_serve().await?;
            for number in 0..rng.u128(..80) {
                propose_patiently(&hosts[0], create_key(key_id(u128::MAX - number))).await?;
            }
            self.store.lock().outage = None;
            return self.alert_and_keep_serving().await;
        }
        for host in HOSTS.cycle().take(MEMBER_COUNT * 20) {
            let view = self.served_view(host, Duration::from_secs(2)).await;
            ensure!(view.is_none(), "host {host} serves behind its archive");
            sleep(Duration::from_millis(200)).await;
        }
        self.world.increment_counter("rollbacks found out");
        ensure!(
            self.judge.lose_site().await?.key(&lost).is_some(),
            "the rollback reached the archive"
        );
        Ok(())
    }
}
