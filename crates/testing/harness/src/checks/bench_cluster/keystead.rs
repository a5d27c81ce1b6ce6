//! A three-node Keystead cluster on the loopback interface, with client certificates.

use std::ffi::OsString;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};
use fastrand::Rng;
use keystead_api::{Wire, kms};
use serde_json::Value;

use super::load::{LoadClient, LoadRun};
use super::{Cluster, Fixture, NODES, POLL_INTERVAL, START_TIMEOUT, random_value};
use crate::client::Target;
use crate::grpc::SERVICE_PATH;
use crate::kms::KmsClient;
use crate::node::{self, ACCOUNT, REGION, free_ports, is_ready, read_metric};
use crate::process::Process;

/// A writer cycles through this many tags on its key.
const TAGS_PER_KEY: usize = 8;

const PLAINTEXT: &[u8] = &[7; 32];

/// A running cluster and its keys.
pub(super) struct KeysteadCluster {
    binary: PathBuf,
    nodes: Vec<Node>,
    processes: Vec<Process>,
    targets: Vec<Target>,
    keys: Vec<String>,
}

struct Node {
    name: String,
    dir: PathBuf,
    client_addr: SocketAddr,
    monitoring_addr: SocketAddr,
    peer_addr: SocketAddr,
}

impl KeysteadCluster {
    /// Starts a cluster, waits until all nodes are ready voters, and creates `keys` keys.
    pub(super) async fn start(
        binary: &Path,
        fixture: &Fixture,
        name: &str,
        keys: usize,
    ) -> Result<Self> {
        ensure!(binary.is_file(), "{} is not there; build it first", binary.display());
        let folder = fixture.create_dir(name)?;
        let nodes = allocate_nodes(&folder)?;
        for (number, node) in nodes.iter().enumerate() {
            node.write_config(fixture, &folder, &nodes[..NODES], number >= NODES)?;
        }
        node::init_cluster(binary, &nodes[0].config_path())?;
        let processes =
            nodes[..NODES].iter().map(|node| node.start(binary)).collect::<Result<_>>()?;
        let targets =
            nodes.iter().map(|node| fixture.target(node.client_addr)).collect::<Result<_>>()?;
        let binary = binary.to_owned();
        let mut started = Self { binary, nodes, processes, targets, keys: Vec::new() };
        started.wait_until_ready().await?;
        started.create_keys(keys).await?;
        Ok(started)
    }

    /// Starts the node after the voters, and waits until it is ready.
    pub(super) async fn add_learner(&mut self) -> Result<()> {
        self.processes.push(self.nodes[NODES].start(&self.binary)?);
        self.wait_until_ready().await
    }

    /// Returns a client that calls Encrypt on `node`. The client's `number` selects the key.
    pub(super) fn encrypt_client(&self, number: usize, node: usize) -> LoadClient {
        let message = kms::EncryptRequest {
            key_id: Some(self.keys[number % self.keys.len()].clone()),
            plaintext: Some(PLAINTEXT.into()),
            ..Default::default()
        };
        let path = format!("{SERVICE_PATH}Encrypt");
        LoadClient::new(&self.targets[node], path, move || message.clone())
    }

    /// Returns the median read barrier latency of the leader (one round trip) and of a follower, in
    /// milliseconds. The only load is sequential requests to that follower.
    pub(super) async fn read_barrier_latency(&self, time: Duration) -> Result<(f64, f64)> {
        let leader = self.leader().await?;
        let follower = (leader + 1) % NODES;
        LoadRun::run(vec![self.encrypt_client(0, follower)], time).await?;
        let middle = async |node: usize, what: &str| {
            let name = format!("keystead_raft_{what}_seconds{{quantile=\"0.5\"}}");
            read_metric(self.nodes[node].monitoring_addr, &name)
                .await
                .map(|seconds| seconds * 1000.0)
        };
        Ok((middle(leader, "confirm").await?, middle(follower, "read_index").await?))
    }

    async fn wait_until_ready(&mut self) -> Result<()> {
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            for process in &mut self.processes {
                ensure!(process.is_alive(), "a node ended:\n{}", process.log_tail());
            }
            if self.all_ready().await {
                return Ok(());
            }
            if Instant::now() > deadline {
                let logs: Vec<_> = self.processes.iter().map(Process::log_tail).collect();
                bail!("the cluster does not get ready:\n{}", logs.join("\n--\n"));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn all_ready(&self) -> bool {
        for node in &self.nodes[..self.processes.len()] {
            if !is_ready(node.monitoring_addr).await.unwrap_or(false) {
                return false;
            }
        }
        let voters = |members: Vec<Value>| {
            members.iter().filter(|member| member["Voter"] == true).count() == NODES
        };
        self.members().is_ok_and(voters)
    }

    fn members(&self) -> Result<Vec<Value>> {
        node::cluster_members(&self.binary, "--config", &self.nodes[0].config_path())
    }

    async fn create_keys(&mut self, count: usize) -> Result<()> {
        let mut client = KmsClient::new(self.targets[0].clone(), Wire::Proto, START_TIMEOUT);
        for number in 0..count {
            let request = kms::CreateKeyRequest::default();
            let answer = client.call(&request, &format!("key-{number}")).await?;
            let made: kms::CreateKeyResponse =
                answer.result.map_err(|refusal| anyhow!("CreateKey: {}", refusal.code))?;
            let key = made.key_metadata.and_then(|metadata| metadata.key_id);
            self.keys.push(key.context("a key without id")?);
        }
        Ok(())
    }
}

impl Cluster for KeysteadCluster {
    fn processes(&self) -> &[Process] {
        &self.processes
    }

    async fn leader(&self) -> Result<usize> {
        let members = self.members()?;
        let leader = members.iter().find(|member| member["Role"] == "leader");
        let name = &leader.context("no member leads")?["Name"];
        let found = self.nodes.iter().position(|node| *name == *node.name);
        found.with_context(|| format!("the leader is called {name}"))
    }

    fn writer(&self, number: usize, node: usize, mut rng: Rng) -> LoadClient {
        let key = self.keys[number % self.keys.len()].clone();
        let mut tags = (0..TAGS_PER_KEY).cycle();
        let message = move || {
            let name = format!("tag-{}", tags.next().unwrap_or_default());
            let tag = kms::Tag { tag_key: Some(name), tag_value: Some(random_value(&mut rng)) };
            kms::TagResourceRequest { key_id: Some(key.clone()), tags: vec![tag] }
        };
        LoadClient::new(&self.targets[node], format!("{SERVICE_PATH}TagResource"), message)
    }
}

impl Node {
    fn file(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    fn config_path(&self) -> PathBuf {
        self.file("keystead.toml")
    }

    fn start(&self, binary: &Path) -> Result<Process> {
        let mut argv: Vec<OsString> = vec![binary.into(), "server".into()];
        argv.extend(["--config".into(), self.config_path().into()]);
        let mut process = Process::new(argv, &self.dir);
        process.start()?;
        Ok(process)
    }

    fn write_config(
        &self,
        fixture: &Fixture,
        shared: &Path,
        nodes: &[Self],
        is_learner: bool,
    ) -> Result<()> {
        fs::create_dir(&self.dir)?;
        let seeds: Vec<_> = nodes.iter().map(|node| node.peer_addr.to_string()).collect();
        let text = format!(
            "region = {REGION:?}\ndata_dir = {:?}\nname = {:?}\n\
             [listen]\nclients = \"{}\"\noperations = \"{}\"\npeers = \"{}\"\n\
             [cluster]\nlearner = {is_learner}\nseeds = {seeds:?}\njoin_secret = {:?}\n\
             [tls]\ncertificate = {:?}\nkey = {:?}\n\
             [seal]\npath = {:?}\n[audit]\npath = {:?}\n\
             [[client_ca]]\nfile = {:?}\naccounts = [{ACCOUNT:?}]\n",
            self.file("data"),
            self.name,
            self.client_addr,
            self.monitoring_addr,
            self.peer_addr,
            shared.join("join.secret"),
            fixture.path("tls.crt"),
            fixture.path("tls.key"),
            shared.join("seal.key"),
            self.file("audit.json"),
            fixture.path("clients.crt"),
        );
        Ok(fs::write(self.config_path(), text)?)
    }
}

/// Returns the voters and a learner.
fn allocate_nodes(folder: &Path) -> Result<Vec<Node>> {
    let ports = free_ports::<{ 3 * (NODES + 1) }>()?;
    let node = |(number, ports): (usize, &[u16; 3])| {
        let at = |index: usize| SocketAddr::from((Ipv4Addr::LOCALHOST, ports[index]));
        let name = format!("node-{number}");
        let folder = folder.join(&name);
        Node { name, dir: folder, client_addr: at(0), monitoring_addr: at(1), peer_addr: at(2) }
    };
    let (ports_by_node, _) = ports.as_chunks::<3>();
    Ok(ports_by_node.iter().enumerate().map(node).collect())
}
