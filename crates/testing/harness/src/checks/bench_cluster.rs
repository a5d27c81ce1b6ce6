//! Compares the write throughput of Keystead and etcd clusters, and measures Encrypt latency.
//!
//! Both clusters have three nodes, are called by the same client over the same mutual TLS, keep
//! their data in the same folder, and are measured in turn.

mod disk;
mod etcd;
mod keystead;
mod load;
mod measurements;

use std::fs;
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use clap::{Args, ValueEnum};
use etcd::Etcd;
use fastrand::Rng;
use keystead::KeysteadCluster;
use load::{LoadClient, LoadRun};
use measurements::{Measurements, Work};
use tempfile::TempDir;

use super::{CheckReport, CommonArgs, worker_rng};
use crate::client::Target;
use crate::node::{ACCOUNT, REGION};
use crate::process::{Process, idle_cpu_seconds, own_cpu_seconds};
use crate::tls::{ClientTls, Identity, TestCa};

/// How long to measure the latency of the read barrier (ReadIndex).
const READ_BARRIER_BENCH_TIME: Duration = Duration::from_secs(2);
const NODES: usize = 3;
const START_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The length of each written value, in characters: the maximum for a tag value.
const VALUE_LEN: usize = 256;

/// Arguments of `bench-cluster`.
#[derive(Debug, Args)]
pub struct Options {
    #[command(flatten)]
    common: CommonArgs,
    /// Number of concurrent writers, each with its own connection and key.
    #[arg(long, default_value_t = 64)]
    writers: usize,
    /// Number of concurrent Encrypt connections.
    #[arg(long, default_value_t = 32)]
    connections: usize,
    /// Number of rounds. Each round runs every measurement once.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Duration of each measurement, in seconds.
    #[arg(long, default_value_t = 5)]
    seconds: u64,
    /// Minimum ratio of Keystead's changes per second to etcd's, on each route.
    #[arg(long, default_value_t = 0.6)]
    least: f64,
    /// Directory for the data of both clusters. Its disk is the one that is measured.
    #[arg(long, env = "KEYSTEAD_BENCH_DIR", value_name = "FOLDER")]
    folder: PathBuf,
    /// Path of the etcd binary.
    #[arg(long, default_value = "etcd", value_name = "FILE")]
    etcd: PathBuf,
    /// A released program to measure, too.
    #[arg(long, value_name = "FILE")]
    released: Option<PathBuf>,
    /// Measure only this system.
    #[arg(long)]
    only: Option<System>,
}

/// The system that is measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
enum System {
    Keystead,
    #[value(skip)]
    Released,
    Etcd,
}

/// The nodes that the writers send their requests to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum WriteRoute {
    Leader,
    Follower,
    All,
}

/// A cluster whose write throughput is measured.
trait Cluster {
    fn processes(&self) -> &[Process];

    /// Returns the index of the node that is the leader.
    async fn leader(&self) -> Result<usize>;

    /// Returns the client for writer `number`, which sends its writes to the node at index `node`.
    fn writer(&self, number: usize, node: usize, rng: Rng) -> LoadClient;
}

/// What both clusters share. `dir` holds the nodes' `tls.crt` and `tls.key`, and `clients.crt`,
/// the certificate of the CA that issued `client`.
struct Fixture {
    dir: TempDir,
    server_ca: TestCa,
    client_identity: Identity,
}

struct Bench<'a> {
    options: &'a Options,
    duration: Duration,
    measurements: Measurements,
    outcome: CheckReport,
}

/// Measures disk syncs, both systems' write throughput, and Encrypt with and without writers.
pub async fn run(options: &Options) -> Result<CheckReport> {
    let fixture = Fixture::new(&options.folder)?;
    let mut clusters = Vec::new();
    let own = (options.only != Some(System::Etcd)).then_some(&options.common.binary);
    for (side, program) in [(System::Keystead, own), (System::Released, options.released.as_ref())]
    {
        let Some(program) = program else { continue };
        let started = KeysteadCluster::start(program, &fixture, side.name(), options.writers).await;
        clusters.push((side, started.context(side.name())?));
    }
    let etcd = match options.only {
        Some(System::Keystead) => None,
        _ => Some(Etcd::start(&options.etcd, &fixture).await.context("etcd")?),
    };
    etcd.iter().for_each(|etcd| print_progress(&format!("etcd {}", etcd.version)));
    let time = Duration::from_secs(options.seconds);
    let (measured, outcome) = (Measurements::default(), CheckReport::default());
    let mut bench = Bench { options, duration: time, measurements: measured, outcome };
    for (side, cluster) in &clusters {
        let (leader, follower) = cluster.read_barrier_latency(READ_BARRIER_BENCH_TIME).await?;
        bench.measurements.record(*side, Work::LeaderBarrier, leader);
        bench.measurements.record(*side, Work::FollowerBarrier, follower);
    }
    for round in 1..=options.rounds {
        print_progress(&format!("round {round} of {}", options.rounds));
        bench.run_round(&fixture, &clusters, etcd.as_ref()).await?;
    }
    if let Some((System::Keystead, cluster)) = clusters.first_mut() {
        bench.measure_learner(cluster).await?;
    }
    let Bench { measurements: measured, mut outcome, .. } = bench;
    outcome.summary = measured.summary();
    measured.report_violations(options.least, &mut outcome);
    Ok(outcome)
}

impl Bench<'_> {
    async fn run_round(
        &mut self,
        fixture: &Fixture,
        clusters: &[(System, KeysteadCluster)],
        etcd: Option<&Etcd>,
    ) -> Result<()> {
        let took = disk::median_sync_ms(fixture.dir.path())?;
        print_progress(&format!("fdatasync of 4 KiB: p50 {took:.2} ms"));
        self.measurements.record(System::Keystead, Work::Sync, took);
        for route in WriteRoute::ALL {
            for (side, cluster) in clusters {
                self.measure_writes(*side, cluster, route).await?;
            }
            if let Some(cluster) = etcd {
                self.measure_writes(System::Etcd, cluster, route).await?;
            }
        }
        for busy in [false, true] {
            for (side, cluster) in clusters {
                self.measure_encrypt(*side, cluster, busy).await?;
            }
        }
        Ok(())
    }

    /// Adds a learner, and measures what its Encrypt calls cost it and the voters.
    async fn measure_learner(&mut self, cluster: &mut KeysteadCluster) -> Result<()> {
        cluster.add_learner().await?;
        let leader = cluster.leader().await?;
        let callers =
            (0..self.options.connections).map(|number| cluster.encrypt_client(number, NODES));
        let (voters, learner) = cluster.processes().split_at(NODES);
        let used = || anyhow::Ok([cpu_time(learner)?.0[0], cpu_time(voters)?.0[0]]);
        let before = used()?;
        let load = LoadRun::run(callers.collect(), self.duration).await?;
        let (after, calls) = (used()?, load.rate() * self.duration.as_secs_f64());
        for (at, work) in [Work::LearnerMicros, Work::VoterMicros].into_iter().enumerate() {
            self.measurements.record(
                System::Keystead,
                work,
                (after[at] - before[at]) * 1e6 / calls,
            );
        }
        self.measurements.record(System::Keystead, Work::LearnerRate, load.rate());
        self.check_run_is_valid("Encrypt on a learner", cluster, leader, &load).await
    }

    async fn measure_writes(
        &mut self,
        side: System,
        cluster: &impl Cluster,
        route: WriteRoute,
    ) -> Result<()> {
        let what = format!("{} through {}", side.name(), route.name());
        let leader = cluster.leader().await?;
        let before = cpu_time(cluster.processes())?;
        let load = LoadRun::run(self.writers(cluster, leader, route), self.duration).await?;
        let cpu = cpu_time(cluster.processes())?.since(&before);
        print_progress(&format!(
            "{what}: {:.0} mutations/s; {}",
            load.rate(),
            cpu.format_usage(self.duration)
        ));
        self.check_run_is_valid(&what, cluster, leader, &load).await?;
        self.measurements.record(side, Work::Changes(route), load.rate());
        Ok(())
    }

    async fn measure_encrypt(
        &mut self,
        side: System,
        cluster: &KeysteadCluster,
        busy: bool,
    ) -> Result<()> {
        let what = if busy { "Encrypt beside the writers" } else { "Encrypt alone" };
        let leader = cluster.leader().await?;
        let callers = 0..self.options.connections;
        let callers =
            callers.map(|number| cluster.encrypt_client(number, number % NODES)).collect();
        let before = cpu_time(cluster.processes())?;
        let encrypts = LoadRun::run(callers, self.duration);
        let load = if busy {
            let writers =
                LoadRun::run(self.writers(cluster, leader, WriteRoute::All), self.duration);
            let (load, writes) = tokio::try_join!(encrypts, writers)?;
            print_progress(&format!("beside Encrypt: {:.0} mutations/s", writes.rate()));
            self.measurements.record(side, Work::ChangesBesideEncrypt, writes.rate());
            self.check_run_is_valid("the writers beside Encrypt", cluster, leader, &writes).await?;
            load
        } else {
            encrypts.await?
        };
        let cpu = cpu_time(cluster.processes())?.since(&before);
        let latency = load.percentiles();
        print_progress(&format!(
            "{what}: {:.0}/s by {}, p50 {:.1} ms, p99 {:.1} ms; {}",
            load.rate(),
            side.name(),
            latency.p50_ms,
            latency.p99_ms,
            cpu.format_usage(self.duration)
        ));
        self.check_run_is_valid(what, cluster, leader, &load).await?;
        self.measurements.record(side, Work::EncryptRate { busy }, load.rate());
        self.measurements.record(side, Work::EncryptP99 { busy }, latency.p99_ms);
        Ok(())
    }

    fn writers(&self, cluster: &impl Cluster, leader: usize, route: WriteRoute) -> Vec<LoadClient> {
        let seed = self.options.common.seed;
        let writer = |number| {
            cluster.writer(number, route.node_for_writer(leader, number), worker_rng(seed, number))
        };
        (0..self.options.writers).map(writer).collect()
    }

    /// Adds a violation if calls failed or the leader changed: either invalidates the measurement.
    async fn check_run_is_valid(
        &mut self,
        what: &str,
        cluster: &impl Cluster,
        leader: usize,
        load: &LoadRun,
    ) -> Result<()> {
        if let Some(failure) = &load.first_failure {
            self.outcome
                .add_violation(format!("{what}: {} calls failed: {failure}", load.failed_calls));
        }
        let now = cluster.leader().await?;
        self.outcome.require(now == leader, || format!("{what}: another node leads now"));
        Ok(())
    }
}

impl System {
    fn name(self) -> &'static str {
        match self {
            Self::Keystead => "Keystead",
            Self::Released => "the release",
            Self::Etcd => "etcd",
        }
    }
}

impl WriteRoute {
    const ALL: [Self; 3] = [Self::Leader, Self::Follower, Self::All];

    fn name(self) -> &'static str {
        match self {
            Self::Leader => "the leader",
            Self::Follower => "a follower",
            Self::All => "all three",
        }
    }

    fn node_for_writer(self, leader: usize, writer: usize) -> usize {
        match self {
            Self::Leader => leader,
            Self::Follower => (leader + 1) % NODES,
            Self::All => writer % NODES,
        }
    }
}

impl Fixture {
    fn new(parent: &Path) -> Result<Self> {
        fs::create_dir_all(parent)?;
        let parent = parent.canonicalize()?;
        let root = tempfile::Builder::new().prefix("cluster-").tempdir_in(parent)?;
        let (server_ca, clients) = (TestCa::new("servers")?, TestCa::new("clients")?);
        let client_identity = clients.issue_client(&format!("arn:aws:iam::{ACCOUNT}:root"))?;
        let fixture = Self { dir: root, server_ca, client_identity };
        fs::write(fixture.path("clients.crt"), clients.pem())?;
        write_identity(
            &fixture.server_ca.issue_server([Ipv4Addr::LOCALHOST.into()])?,
            &fixture.path("tls"),
        )?;
        Ok(fixture)
    }

    /// Creates a folder for one of the clusters.
    fn create_dir(&self, name: &str) -> Result<PathBuf> {
        let folder = self.path(name);
        fs::create_dir(&folder)?;
        Ok(folder)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn target(&self, address: SocketAddr) -> Result<Target> {
        // One TLS config per node: the session cache is keyed by IP address, which all nodes
        // share, but a node can resume only its own sessions.
        let tls = ClientTls::new(&self.server_ca, "h2", Some(&self.client_identity))?;
        Ok(Target::new(address, REGION, Some(tls)))
    }
}

/// Writes the certificate and the key to `file` with the extensions `crt` and `key`.
fn write_identity(identity: &Identity, file: &Path) -> Result<()> {
    fs::write(file.with_extension("crt"), &identity.certificate_pem)?;
    Ok(fs::write(file.with_extension("key"), &identity.key_pem)?)
}

/// CPU seconds: used by the nodes, used by the client, and idle.
struct CpuTime([f64; 3]);

fn cpu_time(nodes: &[Process]) -> Result<CpuTime> {
    let nodes = nodes.iter().map(Process::cpu_seconds).sum::<Result<f64>>()?;
    Ok(CpuTime([nodes, own_cpu_seconds()?, idle_cpu_seconds()?]))
}

impl CpuTime {
    fn since(&self, before: &Self) -> Self {
        Self(std::array::from_fn(|index| self.0[index] - before.0[index]))
    }

    fn format_usage(&self, time: Duration) -> String {
        let [nodes, client, idle] = self.0.map(|used| used / time.as_secs_f64());
        format!("processors: nodes {nodes:.2}, client {client:.2}, idle {idle:.2}")
    }
}

fn random_value(rng: &mut Rng) -> String {
    std::iter::repeat_with(|| rng.alphanumeric()).take(VALUE_LEN).collect()
}

/// Prints progress to standard error, because a whole run takes many minutes.
fn print_progress(text: &str) {
    // If standard error is closed, the failure cannot be reported.
    let _ = writeln!(std::io::stderr(), "{text}");
}
