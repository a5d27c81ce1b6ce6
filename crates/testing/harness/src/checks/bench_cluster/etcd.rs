//! A three-node etcd cluster on the loopback interface. As with Keystead, clients and peers present
//! certificates. All durability settings are etcd's defaults.

use std::ffi::OsString;
use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, bail, ensure};
use fastrand::Rng;
use prost::Message;

use super::load::LoadClient;
use super::{Cluster, Fixture, NODES, POLL_INTERVAL, START_TIMEOUT, random_value, write_identity};
use crate::client::Target;
use crate::grpc::{self, Client};
use crate::mutate::proto;
use crate::node::free_ports;
use crate::process::Process;
use crate::tls::TestCa;

const PUT_PATH: &str = "/etcdserverpb.KV/Put";
const STATUS_PATH: &str = "/etcdserverpb.Maintenance/Status";
/// The largest quota that etcd recommends. etcd keeps old values and rejects writes when full.
const QUOTA_BYTES: &str = "8589934592";
/// How many etcd keys each writer updates in turn. A Keystead writer updates as many tags.
const KEYS_PER_WRITER: usize = 8;

/// The fields of `etcdserverpb.PutRequest` that the benchmark uses.
#[derive(Clone, PartialEq, prost::Message)]
struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// The fields of `etcdserverpb.StatusResponse` that the benchmark uses.
#[derive(Clone, PartialEq, prost::Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    #[prost(string, tag = "2")]
    version: String,
    /// The id of the leader, 0 for none.
    #[prost(uint64, tag = "4")]
    leader: u64,
}

/// The fields of `etcdserverpb.ResponseHeader` that the benchmark uses.
#[derive(Clone, PartialEq, prost::Message)]
struct ResponseHeader {
    /// The id of the responding member.
    #[prost(uint64, tag = "2")]
    member_id: u64,
}

pub(super) struct Etcd {
    processes: Vec<Process>,
    targets: Vec<Target>,
    pub(super) version: String,
}

impl Etcd {
    /// Starts a cluster and waits until all of its nodes know the leader.
    pub(super) async fn start(program: &Path, fixture: &Fixture) -> Result<Self> {
        let folder = fixture.create_dir("etcd")?;
        let authority = TestCa::new("etcd peers")?;
        fs::write(folder.join("peers.crt"), authority.pem())?;
        write_identity(
            &authority.issue_server_and_client(Ipv4Addr::LOCALHOST.into())?,
            &folder.join("peer"),
        )?;
        let ports = free_ports::<{ 2 * NODES }>()?;
        let (clients, peers) = ports.split_at(NODES);
        let members: Vec<_> =
            (0..NODES).map(|node| format!("{}={}", node_name(node), url(peers[node]))).collect();
        let (mut processes, mut targets) = (Vec::new(), Vec::new());
        for node in 0..NODES {
            let mut argv =
                vec![program.into(), "--initial-cluster".into(), members.join(",").into()];
            argv.extend(node_arguments(node, clients[node], peers[node]));
            argv.extend(tls_arguments(fixture, &folder));
            let home = folder.join(node_name(node));
            fs::create_dir(&home)?;
            let mut process = Process::new(argv, &home);
            process.start()?;
            processes.push(process);
            targets.push(fixture.target((Ipv4Addr::LOCALHOST, clients[node]).into())?);
        }
        let mut started = Self { processes, targets, version: String::new() };
        started.wait_until_ready().await?;
        Ok(started)
    }

    async fn wait_until_ready(&mut self) -> Result<()> {
        let deadline = Instant::now() + START_TIMEOUT;
        loop {
            for process in &mut self.processes {
                ensure!(process.is_alive(), "a node ended:\n{}", process.log_tail());
            }
            let error = match self.statuses().await {
                Ok(statuses) => {
                    self.version.clone_from(&statuses[0].version);
                    return Ok(());
                }
                Err(error) => error,
            };
            if Instant::now() > deadline {
                bail!("etcd does not get ready: {error:#}\n{}", self.processes[0].log_tail());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the status of every node.
    ///
    /// # Errors
    /// A node does not respond, or the nodes do not agree on a leader.
    async fn statuses(&self) -> Result<Vec<StatusResponse>> {
        let mut statuses = Vec::new();
        for target in &self.targets {
            let request = grpc::request(target, STATUS_PATH, proto::frame(&[]))?;
            let answer = Client::new(target.clone()).send(request).await?;
            ensure!(answer.code() == "OK", "{} {}", answer.code(), answer.error_message());
            statuses.push(StatusResponse::decode(answer.payload())?);
        }
        let leader = statuses[0].leader;
        if leader == 0 || statuses.iter().any(|status| status.leader != leader) {
            bail!("no leader that all know");
        }
        Ok(statuses)
    }
}

impl Cluster for Etcd {
    fn processes(&self) -> &[Process] {
        &self.processes
    }

    async fn leader(&self) -> Result<usize> {
        let statuses = self.statuses().await?;
        let leads = |status: &StatusResponse| {
            status.header.as_ref().is_some_and(|header| header.member_id == status.leader)
        };
        statuses.iter().position(leads).context("the leader is none of the nodes")
    }

    fn writer(&self, number: usize, node: usize, mut rng: Rng) -> LoadClient {
        let mut names = (0..KEYS_PER_WRITER).cycle();
        let message = move || {
            // Pad the etcd key to the length of a KMS key id plus a tag name.
            let key = format!("{number:036}/tag-{}", names.next().unwrap_or_default());
            PutRequest { key: key.into_bytes(), value: random_value(&mut rng).into_bytes() }
        };
        LoadClient::new(&self.targets[node], PUT_PATH.into(), message)
    }
}

fn node_arguments(node: usize, client: u16, peer: u16) -> Vec<OsString> {
    let (name, client, peer) = (node_name(node), url(client), url(peer));
    let settings = [
        ["--name", &name],
        ["--data-dir", "data"],
        ["--initial-cluster-state", "new"],
        ["--listen-client-urls", &client],
        ["--advertise-client-urls", &client],
        ["--listen-peer-urls", &peer],
        ["--initial-advertise-peer-urls", &peer],
        ["--quota-backend-bytes", QUOTA_BYTES],
    ];
    let switches = [
        "--client-cert-auth",
        "--peer-client-cert-auth",
        // Unused. etcd's HTTP gateway would present the server certificate as a client's.
        "--enable-grpc-gateway=false",
    ];
    settings.as_flattened().iter().chain(&switches).map(OsString::from).collect()
}

fn tls_arguments(fixture: &Fixture, folder: &Path) -> impl Iterator<Item = OsString> {
    let files = [
        ("--cert-file", fixture.path("tls.crt")),
        ("--key-file", fixture.path("tls.key")),
        ("--trusted-ca-file", fixture.path("clients.crt")),
        ("--peer-cert-file", folder.join("peer.crt")),
        ("--peer-key-file", folder.join("peer.key")),
        ("--peer-trusted-ca-file", folder.join("peers.crt")),
    ];
    files.into_iter().flat_map(|(option, file)| [option.into(), file.into()])
}

fn node_name(node: usize) -> String {
    format!("node-{node}")
}

fn url(port: u16) -> String {
    format!("https://127.0.0.1:{port}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_match_the_etcd_wire_format() {
        let put = PutRequest { key: b"k".to_vec(), value: b"vv".to_vec() };
        assert_eq!(put.encode_to_vec(), b"\x0a\x01k\x12\x02vv");
        // header {cluster_id 1, member_id 5}, version, dbSize 9, leader 5, raftIndex 7
        let status = b"\x0a\x04\x08\x01\x10\x05\x12\x01v\x18\x09\x20\x05\x28\x07";
        let status = StatusResponse::decode(&status[..]).unwrap();
        assert_eq!(status.header, Some(ResponseHeader { member_id: 5 }));
        assert_eq!((status.version.as_str(), status.leader), ("v", 5));
    }
}
