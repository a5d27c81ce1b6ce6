//! A three-node cluster in which each node has its own process and network namespace.

mod network;

use std::ffi::OsString;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use fastrand::Rng;
use keystead_admin::AdminSocket;
use keystead_admin_api::client::{AdminClient, IntoMessage};
use keystead_admin_api::proto;
use keystead_api::Wire;
use tokio::time::timeout;

use self::network::node_name;
use crate::client::{AccessKey, Target};
use crate::node::{self, ACCOUNT, REGION};
use crate::process::Process;
use crate::tls::{ClientTls, Identity, TestCa};

pub use self::network::Network;

pub const NODES: usize = 3;
const CLIENT_PORT: u16 = 9470;
const PEER_PORT: u16 = 9471;
const MONITORING_PORT: u16 = 9472;
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a cluster may take to form, the first start of each node included.
const FORMATION_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a running node may take to report its readiness or status.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// A running cluster. Dropping it kills its processes but keeps its folder.
pub struct Cluster {
    binary: PathBuf,
    network: Network,
    nodes: Vec<Node>,
    client_credentials: ClientCredentials,
}

struct Node {
    data_dir: PathBuf,
    process: Process,
    paused: bool,
}

/// The client credentials: an access key for AWS JSON, a certificate for gRPC.
struct ClientCredentials {
    target: Target,
    json_tls: ClientTls,
    grpc_tls: ClientTls,
}

/// The leader and the term that all nodes agree on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leadership {
    /// The index of the leading node, in `0..NODES`.
    pub leader: usize,
    /// The Raft term: the number of elections so far, including failed ones.
    pub term: u64,
}

impl Cluster {
    /// Forms a cluster in an empty folder: the first node creates it, and the others join.
    ///
    /// # Errors
    /// The cluster does not form. The error includes the nodes' logs.
    pub async fn form(binary: &Path, folder: &Path) -> Result<Self> {
        ensure!(binary.is_file(), "{} is not there; build it first", binary.display());
        let network = Network::new(NODES)?;
        let clients = ClientCredentials::prepare(folder)?;
        let mut cluster = Self {
            binary: binary.to_owned(),
            network,
            nodes: Vec::new(),
            client_credentials: clients,
        };
        for number in 0..NODES {
            let home = folder.join(node_name(number));
            fs::create_dir(&home)?;
            let config = home.join("keystead.toml");
            fs::write(&config, config_toml(number, folder))?;
            if number == 0 {
                node::init_cluster(binary, &config)?
                    .apply_to(&mut cluster.client_credentials.target);
            }
            let mut argv = Network::netns_exec_prefix(number);
            argv.push(binary.into());
            argv.extend(["server", "--config"].map(OsString::from));
            argv.push(config.into());
            let (data, process) = (home.join("data"), Process::new(argv, &home));
            cluster.nodes.push(Node { data_dir: data, process, paused: false });
            cluster.start(number)?;
        }
        let deadline = Instant::now() + FORMATION_TIMEOUT;
        cluster.wait_for_leader(FORMATION_TIMEOUT).await?;
        while cluster.voter_count().await? < NODES {
            ensure!(
                Instant::now() < deadline,
                "not all nodes become voters: {}",
                cluster.log_tails()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(cluster)
    }

    pub fn target(&self, number: usize, wire: Wire) -> Target {
        let tls = match wire {
            Wire::AwsJson | Wire::Cbor => &self.client_credentials.json_tls,
            Wire::Proto => &self.client_credentials.grpc_tls,
        };
        let address = SocketAddr::new(Network::address(number), CLIENT_PORT);
        Target { address, tls: Some(tls.clone()), ..self.client_credentials.target.clone() }
    }

    pub(crate) fn resident_bytes(&self, number: usize) -> Result<u64> {
        self.nodes[number].process.resident_bytes()
    }

    pub fn network(&mut self) -> &mut Network {
        &mut self.network
    }

    /// Starts or restarts a node without waiting until it is ready.
    pub fn start(&mut self, number: usize) -> Result<()> {
        self.nodes[number].process.start()
    }

    /// Kills a node without warning.
    pub fn kill(&mut self, number: usize) -> Result<()> {
        self.nodes[number].paused = false;
        self.nodes[number].process.kill()
    }

    /// Starts a node whose files were damaged. If the node exits, restarts it with an empty disk.
    ///
    /// # Errors
    /// The node neither becomes ready nor exits within `limit`.
    pub async fn restart_after_damage(&mut self, number: usize, limit: Duration) -> Result<()> {
        let (deadline, operations) = (Instant::now() + limit, monitoring_address(number));
        self.start(number)?;
        while !matches!(timeout(STATUS_TIMEOUT, node::is_ready(operations)).await, Ok(Ok(true))) {
            let Node { data_dir: data, process, .. } = &mut self.nodes[number];
            if !process.is_alive() {
                process.kill()?;
                fs::remove_dir_all(data)?;
                return process.start();
            }
            ensure!(
                Instant::now() < deadline,
                "{} is not back: {}",
                node_name(number),
                self.log_tails()
            );
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Picks a random database file of a stopped node, and either flips a bit or truncates it.
    pub fn damage_database(&self, number: usize, rng: &mut Rng) -> Result<()> {
        let folder = self.nodes[number].data_dir.join("db");
        let files = fs::read_dir(&folder)?.map(|entry| Ok(entry?.path()));
        let mut files = files.collect::<Result<Vec<PathBuf>>>()?;
        files.retain(|file| fs::metadata(file).is_ok_and(|about| about.len() > 0));
        files.sort();
        let file = rng.choice(&files).with_context(|| format!("nothing in {folder:?}"))?;
        let mut bytes = fs::read(file)?;
        let at = rng.usize(0..bytes.len());
        if rng.bool() {
            bytes.truncate(at);
        } else {
            bytes[at] ^= 1 << rng.u32(0..8);
        }
        Ok(fs::write(file, bytes)?)
    }

    /// Pauses a node until [`Cluster::heal`]. Uses SIGSTOP, which the node cannot detect.
    pub fn pause(&mut self, number: usize) -> Result<()> {
        self.nodes[number].paused = true;
        self.nodes[number].process.signal("STOP")
    }

    /// Undoes all faults: repairs the network, resumes paused nodes and restarts killed ones.
    pub fn heal(&mut self) -> Result<()> {
        self.network.heal()?;
        for node in &mut self.nodes {
            if std::mem::take(&mut node.paused) {
                node.process.signal("CONT")?;
            }
            if !node.process.is_started() {
                node.process.start()?;
            }
        }
        Ok(())
    }

    /// Waits until all nodes serve and agree on a leader.
    ///
    /// # Errors
    /// `limit` passes, or a node has exited. The error includes the nodes' logs.
    pub async fn wait_for_leader(&mut self, limit: Duration) -> Result<Leadership> {
        let deadline = Instant::now() + limit;
        loop {
            if let Some(leadership) = self.agreed_leader().await {
                return Ok(leadership);
            }
            for (number, node) in self.nodes.iter_mut().enumerate() {
                if !node.process.is_alive() {
                    bail!(
                        "{} has ended by itself:\n{}",
                        node_name(number),
                        node.process.log_tail()
                    );
                }
            }
            ensure!(Instant::now() < deadline, "not settled in {limit:?}: {}", self.log_tails());
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    pub(crate) async fn add_account(&self, account: &str) -> Result<AccessKey> {
        let request =
            proto::CreateAccountRequest { region: REGION.into(), account: account.into() };
        let made = self.nodes[0]
            .connect_admin()
            .await?
            .api()
            .create_account(request)
            .await
            .into_message()?;
        Ok(AccessKey {
            id: made.access_key_id,
            secret: made.secret_access_key,
            session_token: None,
        })
    }

    pub(crate) fn admin_sockets(&self) -> Vec<PathBuf> {
        self.nodes.iter().map(Node::admin_socket).collect()
    }

    /// Asks the leader to transfer leadership to a member of its choice.
    pub async fn transfer_leadership(&self, leader: usize) -> Result<()> {
        let request =
            proto::TransferLeadershipRequest { region: REGION.into(), node: String::new() };
        self.nodes[leader]
            .connect_admin()
            .await?
            .api()
            .transfer_leadership(request)
            .await
            .into_message()?;
        Ok(())
    }

    /// Returns the lines of the nodes' logs that report a panic.
    pub fn panics(&self) -> Result<Vec<String>> {
        let panics = self.nodes.iter().map(|node| node.process.panics());
        Ok(panics.collect::<Result<Vec<_>>>()?.concat())
    }

    /// Returns the lines of the nodes' logs that report diverging states.
    pub fn divergence_alarms(&self) -> Result<Vec<String>> {
        let lines = self.nodes.iter().map(|node| node.process.grep_log(" differs from "));
        Ok(lines.collect::<Result<Vec<_>>>()?.concat())
    }

    async fn agreed_leader(&self) -> Option<Leadership> {
        let (mut leaders, mut views) = (Vec::new(), Vec::new());
        for (number, node) in self.nodes.iter().enumerate() {
            let ready = timeout(STATUS_TIMEOUT, node::is_ready(monitoring_address(number))).await;
            if !matches!(ready, Ok(Ok(true))) {
                return None;
            }
            let status = timeout(STATUS_TIMEOUT, node.status()).await.ok()?.ok()?;
            if status.role() == proto::Role::Leader {
                leaders.push(number);
            }
            views.push((status.term, status.leader?));
        }
        let [leader] = leaders[..] else { return None };
        let (term, _) = views[0];
        views.iter().all(|view| *view == views[0]).then_some(Leadership { leader, term })
    }

    /// Returns the number of voters that `keystead cluster status` reports.
    async fn voter_count(&self) -> Result<usize> {
        let members = node::cluster_members(&self.binary, "--data-dir", &self.nodes[0].data_dir)?;
        Ok(members.iter().filter(|member| member["Voter"] == true).count())
    }

    fn log_tails(&self) -> String {
        let nodes = self.nodes.iter().enumerate();
        nodes
            .map(|(number, node)| format!("\n{}:\n{}", node_name(number), node.process.log_tail()))
            .collect()
    }
}

impl Node {
    async fn status(&self) -> Result<proto::RegionStatus> {
        self.connect_admin().await?.status().await?.regions.pop().context("no Region told")
    }

    async fn connect_admin(&self) -> Result<AdminClient> {
        Ok(AdminClient::connect_local(&self.admin_socket()).await?)
    }

    fn admin_socket(&self) -> PathBuf {
        self.data_dir.join(AdminSocket::FILE_NAME)
    }
}

impl ClientCredentials {
    /// Creates the server and client certificates. Writes the nodes' TLS files to `folder`.
    fn prepare(folder: &Path) -> Result<Self> {
        let servers = TestCa::new("chaos servers")?;
        let callers = TestCa::new("chaos clients")?;
        let Identity { certificate_pem, key_pem, .. } =
            &servers.issue_server((0..NODES).map(Network::address))?;
        let caller = callers.issue_client(&format!("arn:aws:iam::{ACCOUNT}:root"))?;
        for (name, text) in
            [("tls.crt", certificate_pem), ("tls.key", key_pem), ("clients.pem", &callers.pem())]
        {
            fs::write(folder.join(name), text)?;
        }
        Ok(Self {
            json_tls: ClientTls::new(&servers, "http/1.1", None)?,
            grpc_tls: ClientTls::new(&servers, "h2", Some(&caller))?,
            target: Target::new(SocketAddr::new(Network::address(0), CLIENT_PORT), REGION, None),
        })
    }
}

fn monitoring_address(number: usize) -> SocketAddr {
    SocketAddr::new(Network::address(number), MONITORING_PORT)
}

fn config_toml(number: usize, folder: &Path) -> String {
    let own = |port| SocketAddr::new(Network::address(number), port).to_string();
    let shared = |name: &str| folder.join(name).display().to_string();
    let file = |file: &str| shared(&format!("{}/{file}", node_name(number)));
    let peers = |node| SocketAddr::new(Network::address(node), PEER_PORT).to_string();
    let seeds: Vec<_> = (0..NODES).map(peers).collect();
    format!(
        "region = {REGION:?}\ndata_dir = {:?}\nname = {:?}\n\
         [listen]\nclients = {:?}\noperations = {:?}\npeers = {:?}\n\
         [cluster]\nadvertise = {:?}\nseeds = {seeds:?}\njoin_secret = {:?}\n\
         [tls]\ncertificate = {:?}\nkey = {:?}\n\
         [seal]\npath = {:?}\n[audit]\npath = {:?}\n\
         [[client_ca]]\nfile = {:?}\naccounts = [{ACCOUNT:?}]\n",
        file("data"),
        node_name(number),
        own(CLIENT_PORT),
        own(MONITORING_PORT),
        own(PEER_PORT),
        own(PEER_PORT),
        shared("join.secret"),
        shared("tls.crt"),
        shared("tls.key"),
        shared("seal.key"),
        file("audit.json"),
        shared("clients.pem"),
    )
}
