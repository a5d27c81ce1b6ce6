//! Tests the admin socket with its client.
#![allow(clippy::unwrap_used)]

use std::future::pending;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use keystead_admin::{AdminSocket, AdminSocketError};
use keystead_admin_api::client::{AdminClient, AdminClientError};
use keystead_admin_api::proto::{ChooseHistoryRequest, ForkCause, Role};
use keystead_audit::{AuditTrail, TrailOptions};
use keystead_crypto::seal::Seal;
use keystead_lifecycle::boot::{DataLocation, NodeSetup};
use keystead_region::accounts::{self, NewAccount};
use keystead_server::{Readiness, ServedRegion};
use keystead_state_machine::proto::{ChooseHistory, IncarnationOrigin, ReplacedIncarnation};
use keystead_types::Incarnation;
use prost::Message;
use serde_json::Value;
use tempfile::TempDir;
use tonic::Code;

pub fn temp_socket_path() -> (TempDir, PathBuf) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join(AdminSocket::FILE_NAME);
    (folder, path)
}

async fn region(name: &str) -> Arc<ServedRegion> {
    region_with_trail(name, None).await
}

pub async fn region_with_trail(name: &str, plain_file: Option<&Path>) -> Arc<ServedRegion> {
    let (name, seals) = (name.parse().unwrap(), [Seal::in_memory().unwrap()]);
    let setup = NodeSetup::single_node(&name, &DataLocation::Memory, &seals);
    let audit = Arc::new(open_trail(plain_file));
    ServedRegion::new(setup.open_or_initialise().await.unwrap(), audit, Default::default())
}

pub fn open_trail(plain_file: Option<&Path>) -> AuditTrail {
    let options = TrailOptions::new("eu-west-1".parse().unwrap(), keystead_region::clock::now);
    AuditTrail::open(TrailOptions { plain_file: plain_file.map(Path::to_owned), ..options })
        .unwrap()
}

pub async fn serve(path: &Path, regions: Vec<Arc<ServedRegion>>, audit: AuditTrail) {
    let socket = AdminSocket::bind(path).await.unwrap();
    let served = Arc::new(Readiness::new(regions));
    tokio::spawn(socket.serve(served, Arc::new(audit), Box::pin(pending())));
}

fn mode(path: &Path) -> u32 {
    std::fs::metadata(path).unwrap().permissions().mode() & 0o7777
}

#[tokio::test]
async fn socket_and_lock_file_have_mode_0600() {
    let (_folder, path) = temp_socket_path();
    let _socket = AdminSocket::bind(&path).await.unwrap();
    assert_eq!(mode(&path), 0o600);
    assert_eq!(mode(&path.with_extension("lock")), 0o600);
}

#[tokio::test]
async fn status_reports_each_region() {
    let (_folder, path) = temp_socket_path();
    let regions = vec![region("us-east-1").await, region("eu-west-1").await];
    let account = NewAccount {
        account: "000000000000".parse().unwrap(),
        access_key_id: "test".parse().unwrap(),
        secret: "test".to_owned().into(),
        service: None,
    };
    accounts::ensure_account(&regions[0].server, &account).await.unwrap();
    serve(&path, regions.clone(), open_trail(None)).await;

    let status = AdminClient::connect_local(&path).await.unwrap().status().await.unwrap();

    assert_eq!(status.version, env!("CARGO_PKG_VERSION"));
    let names: Vec<_> = status.regions.iter().map(|region| region.name.as_str()).collect();
    assert_eq!(names, ["us-east-1", "eu-west-1"]);
    let (first, second) = (&status.regions[0], &status.regions[1]);
    assert_eq!(first.role(), Role::Leader);
    assert_eq!(first.leader.as_ref(), Some(&first.node_id));
    assert_eq!(first.node_id, regions[0].server.node().status().node_id.to_string());
    assert_eq!(first.applied, Some(regions[0].server.view().applied_index()));
    assert_ne!(first.cluster_id, second.cluster_id);
    assert_eq!((first.accounts, second.accounts), (1, 0));
    assert_eq!((first.keys, first.disk_full, &first.failure), (0, false, &None));
    assert_ne!((first.cluster_version, first.clock_ms), (0, 0));
}

#[tokio::test]
async fn call_is_audited_before_the_response_is_sent() {
    let (_folder, path) = temp_socket_path();
    let trail = path.with_file_name("audit.json");
    serve(&path, Vec::new(), open_trail(Some(&trail))).await;
    let mut client = AdminClient::connect_local(&path).await.unwrap();
    assert_eq!(std::fs::read_to_string(&trail).unwrap(), "");

    client.status().await.unwrap();

    let line: Value = serde_json::from_str(&std::fs::read_to_string(&trail).unwrap()).unwrap();
    let own_user = std::os::unix::fs::MetadataExt::uid(&std::fs::metadata(&path).unwrap());
    assert_eq!(line["userIdentity"]["principalId"], format!("operator:{own_user}"));
    assert_eq!(line["userIdentity"]["processId"], std::process::id());
    assert_eq!(line["eventName"], "Status");
}

#[tokio::test]
async fn call_fails_if_the_audit_record_cannot_be_written() {
    let (_folder, path) = temp_socket_path();
    serve(&path, Vec::new(), open_trail(Some(Path::new("/dev/full")))).await;
    let refused = AdminClient::connect_local(&path).await.unwrap().status().await;
    assert!(matches!(refused, Err(AdminClientError::Refused(_))), "{refused:?}");
}

#[tokio::test]
async fn an_abandoned_socket_is_replaced() {
    let (_folder, path) = temp_socket_path();
    drop(UnixListener::bind(&path).unwrap());
    assert!(path.exists());

    serve(&path, Vec::new(), open_trail(None)).await;

    assert_eq!(mode(&path), 0o600);
    AdminClient::connect_local(&path).await.unwrap().status().await.unwrap();
}

#[tokio::test]
async fn second_bind_fails_and_the_first_server_keeps_serving() {
    let (_folder, path) = temp_socket_path();
    serve(&path, Vec::new(), open_trail(None)).await;

    let second = AdminSocket::bind(&path).await;
    assert!(matches!(second, Err(AdminSocketError::InUse(_))));

    // A socket that is being served is not replaced even if its lock file is missing.
    std::fs::remove_file(path.with_extension("lock")).unwrap();
    let third = AdminSocket::bind(&path).await;
    assert!(matches!(third, Err(AdminSocketError::InUse(_))));
    AdminClient::connect_local(&path).await.unwrap().status().await.unwrap();
}

#[tokio::test]
async fn bind_does_not_replace_a_regular_file() {
    let (_folder, path) = temp_socket_path();
    std::fs::write(&path, "somebody's notes").unwrap();
    let refused = AdminSocket::bind(&path).await;
    assert!(matches!(refused, Err(AdminSocketError::NotASocket(_))));
    assert_eq!(std::fs::read_to_string(&path).unwrap(), "somebody's notes");
}

#[tokio::test]
async fn shutdown_removes_the_socket_and_clients_get_errors() {
    let (_folder, path) = temp_socket_path();
    let socket = AdminSocket::bind(&path).await.unwrap();
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let audit = Arc::new(open_trail(None));
    let stopped = Box::pin(async { drop(stopped.await) });
    let serving = tokio::spawn(socket.serve(Arc::new(Readiness::new(Vec::new())), audit, stopped));
    // An idle connection does not keep the server from stopping.
    let mut idle = AdminClient::connect_local(&path).await.unwrap();
    idle.status().await.unwrap();

    stop.send(()).unwrap();
    tokio::time::timeout(Duration::from_secs(10), serving).await.unwrap().unwrap();

    assert!(!path.exists());
    let nobody = AdminClient::connect_local(&path).await.unwrap_err();
    assert!(nobody.to_string().contains("cannot connect to the node at"), "{nobody}");
    // The client may learn only from a call that the connection has ended.
    for _ in 0..3 {
        idle.status().await.unwrap_err();
    }
    let error = idle.status().await.unwrap_err();
    assert!(matches!(error.of_change(""), AdminClientError::NotSent));
    AdminSocket::bind(&path).await.unwrap();
}

#[tokio::test]
async fn status_names_the_successor_that_has_stopped_the_node() {
    let (_folder, path) = temp_socket_path();
    let region = region("eu-west-1").await;
    serve(&path, vec![region.clone()], open_trail(None)).await;
    region.server.node().stop_for_successor("s3://bucket".into(), Incarnation(7)).await;

    let status = AdminClient::connect_local(&path).await.unwrap().status().await.unwrap();

    assert_eq!(status.regions[0].fork_cause(), ForkCause::Successor);
    assert_eq!(status.regions[0].successor(), "0000000000000007");
    assert_eq!(status.regions[0].forked(), "the archive in s3://bucket");
    assert!(status.not_ready.ends_with("run `keystead recover`"), "{}", status.not_ready);
}

#[tokio::test]
async fn a_choice_of_history_is_checked_recorded_and_audited() {
    let (_folder, path) = temp_socket_path();
    let trail = path.with_file_name("audit.json");
    let region = region_with_trail("eu-west-1", Some(&trail)).await;
    serve(&path, vec![region.clone()], open_trail(None)).await;
    let mut client = AdminClient::connect_local(&path).await.unwrap();
    let mut choose = async |choice: Vec<u8>, incarnation| {
        let request = ChooseHistoryRequest { region: String::new(), choice, incarnation };
        client.root_of_trust().choose_history(request).await.err().map(|status| status.code())
    };
    let replaced = ReplacedIncarnation { incarnation: 7, last_index: 20, decision: 1 };
    let choice = ChooseHistory { replaced: vec![replaced], ..ChooseHistory::default() };
    let with_origin =
        ChooseHistory { origin: Some(IncarnationOrigin::default()), ..choice.clone() };
    let own = Incarnation::FIRST.0;

    assert_eq!(choose(choice.encode_to_vec(), 9).await, Some(Code::Aborted));
    assert_eq!(choose(with_origin.encode_to_vec(), own).await, Some(Code::InvalidArgument));
    assert_eq!(choose(vec![0xff], own).await, Some(Code::InvalidArgument));
    assert_eq!(region.server.view().lineage().ancestry().replaced, []);
    assert_eq!(choose(choice.encode_to_vec(), own).await, None);

    assert_eq!(region.server.view().lineage().ancestry().replaced, [replaced]);
    let records = std::fs::read_to_string(&trail).unwrap();
    assert!(records.contains(r#""replacedIncarnations":["0000000000000007"]"#), "{records}");
}
