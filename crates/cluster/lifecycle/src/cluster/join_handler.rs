//! A member's side of the join protocol.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::{FutureExt, future};
use keystead_audit::{AuditTrail, Commit, Event, Operator, Parameters};
use keystead_crypto::keyring::Keyring;
use keystead_crypto::seal::{SealKind, WrappedRootKey};
use keystead_raft::peer::join::{
    Admission, EarlierCluster, Greeting, JoinHandler, JoinSecret, JoiningNode, root_key_aad,
};
use keystead_raft::peer::{ClaimantId, OutgoingState, StateCaller, is_sealed_at};
use keystead_raft::{AddressHolder, Confirmed, MemberClaim, NotConfirmed};
use keystead_region::clock;
use keystead_region::region::RegionServer;
use keystead_state_machine::FORMER_MEMBERS_VERSION;
use keystead_state_machine::proto::{self, command};
use keystead_types::NodeId;
use tokio::time::timeout;

use super::state_sender::StateSender;
use super::token;
use crate::cluster::ca::load_ca;
use crate::seals;

/// The timeout of the read barrier, which waits for a leader with a quorum.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);
/// This must end well within the timeout of a damaged member's request.
const SEALED_ANSWER_TIMEOUT: Duration = Duration::from_millis(1500);

/// Answers the requests of nodes that want to join or to be unsealed, and of `keystead recover`.
pub struct MemberJoinHandler {
    region: Arc<RegionServer>,
    name: String,
    audit: Arc<AuditTrail>,
    may_unseal: bool,
    state_sender: StateSender,
}

impl MemberJoinHandler {
    pub fn new(region: Arc<RegionServer>, name: String, audit: Arc<AuditTrail>) -> Self {
        let state_sender = StateSender::new(Arc::clone(&audit));
        Self { region, name, audit, may_unseal: false, state_sender }
    }

    /// Sets whether this member unseals others on an operator's request.
    #[must_use]
    pub fn with_unsealing(self, may_unseal: bool) -> Self {
        Self { may_unseal, ..self }
    }

    /// Marks a token as used. Call this first, so that no later failure leaves the token reusable.
    async fn consume_token(&self, token: proto::UsedJoinToken) -> Result<(), String> {
        let used = proto::UseJoinToken { token: Some(token) };
        let done = self.region.propose_system_checked(command::Operation::UseJoinToken(used)).await;
        done.map_err(|error| error.to_string())
    }

    /// Encrypts the root key so that only `node` can decrypt it. `keys` are its public keys.
    fn encrypt_root_key(&self, node: NodeId, keys: &[u8]) -> Result<Vec<u8>, String> {
        let bound = root_key_aad(self.region.node().status().cluster_identity.cluster, node);
        let letter = self.region.keyring().encrypt_root_key_for(keys, &bound);
        letter.map_err(|error| error.to_string())
    }
}

#[tonic::async_trait]
impl JoinHandler for MemberJoinHandler {
    fn greeting(&self) -> Greeting {
        // Report membership even without a leader: the cluster exists all the same.
        Greeting {
            name: self.name.clone(),
            is_member: true,
            instance_id: 0,
            setup: self
                .region
                .view()
                .setup()
                .map(prost::Message::encode_to_vec)
                .unwrap_or_default(),
            earlier_cluster: EarlierCluster::NotFound,
        }
    }

    fn keyring(&self) -> Option<&Keyring> {
        Some(self.region.keyring())
    }

    async fn state(&self, caller: StateCaller) -> io::Result<Option<OutgoingState>> {
        self.state_sender.send(self.region.node(), &self.name, caller).await
    }

    async fn confirm_member(
        &self,
        claim: MemberClaim,
        claimant: Option<ClaimantId>,
    ) -> Option<Result<Confirmed, NotConfirmed>> {
        // A node of 0.6.0 cannot show where it runs. It heals as before while it can still be a member.
        let may_be_older = self.region.view().cluster_version() < FORMER_MEMBERS_VERSION;
        let node = claim.node;
        let find_holder = move |address| match claimant {
            Some(claimant) => find_holder_of(address, claimant, node).boxed(),
            None if may_be_older => future::ready(AddressHolder::Claimant).boxed(),
            None => future::ready(AddressHolder::Other).boxed(),
        };
        Some(self.region.node().confirm_damaged_member(&claim, find_holder).await)
    }

    fn token_secret(&self, token: &[u8]) -> Option<JoinSecret> {
        token::derive_secret(&self.region, token).ok()
    }

    async fn admit(
        &self,
        applicant: JoiningNode,
        token: Option<&[u8]>,
    ) -> Result<Admission, String> {
        let JoiningNode { node_id, public_key, recipient_public_keys: letter_keys } = applicant;
        let region = &self.region;
        let Some(token) = token else {
            // Require a quorum: a member that is cut off must not admit a node to a dead cluster.
            let led = region.barrier(Instant::now() + BARRIER_TIMEOUT).await;
            led.map_err(|error| error.to_string())?;
            let details = Parameters::new().text_if_any("nodeId", &node_id.to_string());
            let event = Event::of_node("UseJoinSecret", region.name(), clock::now(), details);
            // A member that is short of space takes no commands, but the new node may be the remedy.
            if let Err(error) = region.replicate(event).await {
                tracing::error!(%error, "an event is not in the audit trail");
            }
            return issue_admission(region, node_id, &public_key);
        };
        let used =
            token::used_token_record(token, node_id, false).ok_or("this is no join token")?;
        self.consume_token(used).await?;
        let mut admission = issue_admission(region, node_id, &public_key)?;
        if !letter_keys.is_empty() {
            admission.encrypted_root_key = self.encrypt_root_key(node_id, &letter_keys)?;
        }
        Ok(admission)
    }

    async fn add_seal(
        &self,
        node: NodeId,
        token: &[u8],
        root: WrappedRootKey,
    ) -> Result<(), String> {
        let used = token::used_token_record(token, node, false).ok_or("this is no join token")?;
        let view = self.region.view();
        if view.node_for_join_token(&used.id) != Some(node) {
            return Err("the join token let another node in".to_owned());
        }
        let operators = view.operators();
        // A node adds only its automatic seals. Shares from here could approve later requests.
        let is_automatic = SealKind::from_seal_id(&root.seal_id).is_some_and(|it| !it.is_manual());
        let was_approved =
            is_automatic && operators.has_dual_control() && operators.allows_token(&used.id);
        let added = seals::add_wrapped_root_key(&self.region, root, was_approved).await;
        added.map_err(|error| error.to_string())
    }

    async fn encrypt_root_key_for(
        &self,
        node: NodeId,
        token: &[u8],
        keys: &[u8],
    ) -> Result<Vec<u8>, String> {
        if !self.may_unseal {
            return Err("it unseals nobody: see cluster.unseal_members".to_owned());
        }
        let used =
            token::used_token_record(token, node, true).ok_or("the token is not for this node")?;
        if !self.region.node().status().members.iter().any(|member| member.id == node) {
            return Err("the node is no member".to_owned());
        }
        if self.region.node().is_reachable(node).await {
            return Err("a node of this id is connected: this one is a clone, or not sealed".into());
        }
        self.consume_token(used).await?;
        let request_parameters = Some(Parameters::new().text("nodeId", &Some(node.to_string())));
        let event = Operator::this_process().admin_call_event("UnsealMember", clock::now());
        let event = Event { request_parameters, commit: Commit::Unreplicated, ..event };
        self.audit.record_operator(event).await.map_err(|error| error.to_string())?;
        tracing::warn!(%node, "unsealed another member");
        self.encrypt_root_key(node, keys)
    }
}

/// Issues an admission for a new node: a certificate, and the root key wrapped by each seal.
pub fn issue_admission(
    region: &RegionServer,
    node: NodeId,
    public_key: &[u8],
) -> Result<Admission, String> {
    let view = region.view();
    if !view.is_initialised() {
        return Err("this member has not learnt its state yet".to_owned());
    }
    let authority = load_ca(region).map_err(|error| error.to_string())?;
    let certificate =
        authority.issue_certificate(node, public_key).map_err(|error| error.to_string())?;
    tracing::info!(%node, "a certificate was signed for a new node");
    Ok(Admission {
        cluster_identity: region.node().status().cluster_identity,
        region: region.name().clone(),
        certificate,
        ca_certificate: authority.certificate().to_vec(),
        wrapped_root_keys: view.wrapped_root_keys().to_vec(),
        encrypted_root_key: Vec::new(),
    })
}

/// Finds out what answers at `address`, which is the recorded one of `member`.
async fn find_holder_of(address: String, claimant: ClaimantId, member: NodeId) -> AddressHolder {
    let asking = timeout(SEALED_ANSWER_TIMEOUT, is_sealed_at(&address, member));
    match future::join(claimant.answers_at(&address), asking).await {
        (true, _) => AddressHolder::Claimant,
        (false, Ok(true)) => AddressHolder::SealedMember,
        (false, _) => AddressHolder::Other,
    }
}
