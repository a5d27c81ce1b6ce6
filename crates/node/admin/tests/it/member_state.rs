//! Asks a running member for its state, on the members' port.
#![allow(clippy::unwrap_used)]

use std::sync::Arc;

use keystead_crypto::keyring::Keyring;
use keystead_crypto::seal::Seal;
use keystead_lifecycle::backup::Backup;
use keystead_lifecycle::cluster::{
    self, JoinCredential, MemberJoinHandler, MemberState, StateAnswer, ask_for_state,
};
use keystead_raft::DiskVerdict;
use keystead_raft::peer::PeerListener;
use keystead_raft::peer::join::JoinSecret;
use keystead_region::clock;
use keystead_region::region::RegionServer;
use keystead_types::Incarnation;
use tempfile::TempDir;

use crate::socket::region_with_trail;

struct RunningMember {
    region: Arc<RegionServer>,
    address: String,
    folder: TempDir,
}

fn join_secret() -> JoinSecret {
    JoinSecret::new(&[b'x'; 32]).unwrap()
}

async fn bind() -> PeerListener {
    PeerListener::bind(([127, 0, 0, 1], 0).into()).await.unwrap()
}

impl RunningMember {
    async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let served = region_with_trail("eu-west-1", Some(&folder.path().join("audit.json"))).await;
        let region = served.server.clone();
        let identity = cluster::ensure_identity(&region, folder.path()).await.unwrap();
        let handler = MemberJoinHandler::new(region.clone(), "kms-0".into(), served.audit.clone());
        let listener = bind().await;
        let address = listener.address().to_string();
        let inbox = region.node().peer_request_handler();
        tokio::spawn(listener.serve(
            Arc::new(identity),
            inbox,
            (Some(join_secret()), Arc::new(handler)),
        ));
        Self { region, address, folder }
    }

    /// Returns `None` if the member refuses.
    async fn ask(
        &self,
        secret: Option<JoinSecret>,
        keyrings: &[Arc<Keyring>],
    ) -> Option<MemberState> {
        match ask_for_state(&self.address, secret.as_ref(), keyrings).await.unwrap() {
            StateAnswer::Member(state) => Some(state),
            StateAnswer::Refused => None,
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test]
async fn a_member_sends_a_backup_before_and_after_a_fork() {
    let member = RunningMember::start().await;
    let node = member.region.node();
    let before = member.ask(Some(join_secret()), &[]).await.unwrap();
    assert!(before.serves && before.doubts.verdict.is_none());

    node.stop_for_successor("bucket".into(), Incarnation(7)).await;
    let after = member.ask(Some(join_secret()), &[]).await.unwrap();
    assert!(!after.serves);
    assert_eq!(after.doubts.verdict, node.fork().cloned().map(DiskVerdict::Forked));

    for state in [before, after] {
        let backup = Backup::open(&state.backup[..]).unwrap();
        let (_, view) = backup.decrypt_with(member.region.keyring()).unwrap();
        assert_eq!(view.digest(), node.view().digest());
        assert_eq!(state.committed_index, view.applied_index());
        assert_eq!((state.name.as_str(), state.node), ("kms-0", node.id()));
        assert_eq!((state.members[0].id, state.members[0].is_voter), (node.id(), true));
    }
    let records = std::fs::read_to_string(member.folder.path().join("audit.json")).unwrap();
    assert_eq!(records.matches(r#""eventName":"SendState""#).count(), 2);
}

#[tokio::test]
async fn a_token_or_another_secret_is_refused() {
    let member = RunningMember::start().await;
    let token =
        cluster::token::issue(&member.region, None, clock::now().plus(60_000), None).unwrap();
    let token = JoinCredential::parse(token.as_bytes()).unwrap().secret;
    for secret in [None, Some(token), JoinSecret::new(&[b'y'; 32]).ok()] {
        assert!(member.ask(secret, &[]).await.is_none());
    }
}

#[tokio::test]
async fn the_current_root_key_or_a_later_one_is_enough() {
    let member = RunningMember::start().await;
    let keyring = member.region.keyring();
    let cluster = member.region.view().cluster_id().unwrap();
    let next = Arc::new(keyring.generate_next_root_key().unwrap());
    let wrapped = vec![Seal::in_memory().unwrap().wrap(&next, cluster).unwrap()];
    keyring.add_pending_root_key(next, wrapped.clone());
    let first = [Arc::new(keyring.duplicate().unwrap())];
    let second = [Arc::new(keyring.duplicate().unwrap())];
    second[0].switch_root_key(&wrapped, cluster).unwrap();
    assert!(member.ask(None, &first).await.is_some());
    assert!(member.ask(None, &second).await.is_some());

    keyring.switch_root_key(&wrapped, cluster).unwrap();
    assert!(member.ask(None, &first).await.is_none());
    assert!(member.ask(None, &second).await.is_some());
}

#[tokio::test]
async fn a_node_that_waits_for_a_cluster_has_no_state() {
    let folder = tempfile::tempdir().unwrap();
    let discovery = cluster::ClusterDiscovery {
        region: &"eu-west-1".parse().unwrap(),
        data_dir: folder.path(),
        seals: &Default::default(),
        name: "kms-1",
        seeds: &[],
        join_credential: &JoinCredential::parse(&[b'x'; 32]).unwrap(),
        expected_nodes: None,
        creates_on_request: false,
    };
    let listener = bind().await;
    let address = listener.address().to_string();
    let waiting = discovery.wait_for_cluster(listener, Box::pin(async { None }));
    let secret = join_secret();
    let answer = tokio::select! {
        answer = ask_for_state(&address, Some(&secret), &[]) => answer,
        _ = waiting => panic!("the node has stopped waiting"),
    };
    assert!(matches!(answer, Ok(StateAnswer::NewNode)), "{answer:?}");
}

#[tokio::test]
async fn a_silent_address_is_an_error() {
    let silent = bind().await;
    assert!(ask_for_state(&silent.address().to_string(), None, &[]).await.is_err());
}
