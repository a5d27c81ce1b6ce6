//! The Raft transport of the simulation: calls other nodes' inboxes over the simulated network.

use std::collections::BTreeMap;
use std::future::Future;
use std::io::Read;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::{Stream, StreamExt, future, stream};
use keystead_crypto::seal::WrappedRootKey;
use keystead_raft::traits::{
    AppendRequests, AppendResponses, CancelSignal, ConnectionPurpose, LeaderTransferRequest,
    LeaderTransferResponse, LeadershipConfirmation, NoAnswer, Peer, PeerSnapshot, Proposal,
    RpcError, SnapshotResponse, StreamingError, Transport, Vote, VoteRequest, VoteResponse,
};
use keystead_raft::{
    AckReport, HistoryReport, Inbox, IncomingSnapshot, MemberInfo, MembershipChange,
    MembershipChangeError, MembershipStatus, NextRootKey, NotLeader, ProposeError, SnapshotData,
};
use keystead_state_machine::{Outcome, StateDigest};
use keystead_types::NodeId;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::network::{BootId, DeliveryError, HostId, Network};

/// The time after which a silent connection is considered lost.
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay before a lost message of a stream is retransmitted.
const RESEND_AFTER: Duration = Duration::from_millis(200);

pub(super) fn host_address(host: HostId) -> String {
    format!("host-{host}")
}

/// An invalid address maps to a host that never exists.
fn host_at(address: &str) -> HostId {
    address.strip_prefix("host-").and_then(|number| number.parse().ok()).unwrap_or(HostId::MAX)
}

/// The transport of one node, for one boot (from a start until the next crash or stop).
#[derive(Debug)]
pub(super) struct SimTransport {
    pub(super) network: Arc<Network>,
    pub(super) from: (HostId, BootId),
    pub(super) node_id: NodeId,
}

impl Transport for SimTransport {
    fn peer(
        &self,
        node_id: Option<NodeId>,
        address: &str,
        link: ConnectionPurpose,
    ) -> Box<dyn Peer> {
        Box::new(SimPeer {
            route: Route {
                caller: self.node_id,
                network: Arc::clone(&self.network),
                from: self.from,
                to: host_at(address),
                node_id,
                purpose: link,
            },
        })
    }
}

/// The path from one boot of a node to another host.
#[derive(Clone)]
struct Route {
    caller: NodeId,
    network: Arc<Network>,
    from: (HostId, BootId),
    to: HostId,
    node_id: Option<NodeId>,
    purpose: ConnectionPurpose,
}

impl Route {
    fn resolved(&self) -> Self {
        Self { to: self.network.resolve(self.from.0, self.to), ..self.clone() }
    }

    /// Does what the members' listener does with a new connection.
    async fn is_admitted_by(&self, inbox: &Inbox) -> bool {
        let ask = |address: String| {
            let host = self.network.resolve(self.to, host_at(&address));
            let found = self.network.inbox(host, Some(self.caller));
            future::ready(found.is_some_and(|(_, boot_id)| boot_id != self.from.1))
        };
        self.network.have_same_incarnation(self.from.0, self.to)
            && !inbox.is_copy((self.caller, self.from.1.into()), ask).await
    }

    /// Delivers a request, and returns the receiver's inbox and boot id.
    async fn deliver_request(&self) -> Result<(Inbox, BootId), DeliveryError> {
        let delivery = self.network.next_delivery(self.from.0, self.to, self.purpose);
        sleep(delivery.delay).await;
        if delivery.lost
            || self.network.is_port_closed(self.to)
            || !self.network.can_reach(self.from, self.to)
        {
            return Err(DeliveryError::Dropped);
        }
        let found = self.network.inbox(self.to, self.node_id).ok_or(DeliveryError::Refused)?;
        self.is_admitted_by(&found.0).await.then_some(found).ok_or(DeliveryError::Refused)
    }

    /// Delivers a response. Fails if the responding node has restarted since `boot_id`.
    async fn deliver_response(&self, boot_id: BootId) -> Result<(), DeliveryError> {
        let delivery = self.network.next_delivery(self.to, self.from.0, self.purpose);
        sleep(delivery.delay).await;
        if !self.network.is_current_boot(self.to, boot_id) {
            return Err(DeliveryError::Refused);
        }
        let passes = !delivery.lost && self.network.can_reach((self.to, boot_id), self.from.0);
        if passes { Ok(()) } else { Err(DeliveryError::Dropped) }
    }

    /// Delivers one message of a stream, in either direction. A lost message is only delayed, as in
    /// TCP. Returns false if the stream is broken: the receiver is unreachable or has restarted.
    async fn deliver_stream_message(&self, boot_id: BootId, outbound: bool) -> bool {
        let ends = (self.from, (self.to, boot_id));
        let (from, to) = if outbound { ends } else { (ends.1, ends.0) };
        let delivery = self.network.next_delivery(from.0, to.0, self.purpose);
        sleep(if delivery.lost { delivery.delay + RESEND_AFTER } else { delivery.delay }).await;
        !self.network.is_port_closed(self.to)
            && self.network.can_reach(from, to.0)
            && self.network.is_current_boot(to.0, to.1)
    }

    /// Waits for a stream's next answer, and notices a crash of the receiver as keep-alive pings do.
    /// The tasks of a crashed node do not end the stream while they wait for a hung disk.
    async fn next_answer<T>(
        &self,
        boot_id: BootId,
        answers: &mut (impl Stream<Item = Result<T, NoAnswer>> + Unpin),
    ) -> Option<Result<T, NoAnswer>> {
        loop {
            if let Ok(answer) = timeout(KEEP_ALIVE_TIMEOUT, answers.next()).await {
                return answer;
            }
            if !self.network.is_current_boot(self.to, boot_id) {
                return Some(Err(NoAnswer("the connection is lost".into())));
            }
        }
    }

    /// Sends a request and waits for the response. Delivery continues if the caller cancels.
    async fn call<T, F>(
        &self,
        limit: Duration,
        call: impl FnOnce(Inbox) -> F + Send + 'static,
    ) -> Result<T, NoAnswer>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, NoAnswer>> + Send,
    {
        let (answer, answered) = oneshot::channel();
        let (route, began) = (self.resolved(), Instant::now());
        tokio::spawn(async move {
            let both_ways = async {
                let (inbox, boot_id) = route.deliver_request().await?;
                let said = call(inbox).await;
                route.deliver_response(boot_id).await.map(|()| said)
            };
            let said = match both_ways.await {
                Ok(said) => said,
                Err(DeliveryError::Refused) => Err(NoAnswer("nobody is there".into())),
                Err(DeliveryError::Dropped) => {
                    sleep_until(began + KEEP_ALIVE_TIMEOUT).await;
                    Err(NoAnswer("the connection is lost".into()))
                }
            };
            // Sending fails if the caller has already timed out.
            let _ = answer.send(said);
        });
        match timeout(limit, answered).await {
            Ok(Ok(said)) => said,
            Ok(Err(_)) => Err(NoAnswer("the other side failed".into())),
            Err(_) => Err(NoAnswer(format!("no answer within {limit:?}"))),
        }
    }
}

struct SimPeer {
    route: Route,
}

#[async_trait::async_trait]
impl Peer for SimPeer {
    async fn append_stream(
        &self,
        requests: AppendRequests,
        limit: Duration,
    ) -> Result<AppendResponses, RpcError> {
        let (route, began) = (self.route.resolved(), Instant::now());
        let (inbox, boot_id) = match route.deliver_request().await {
            Ok(there) => there,
            Err(DeliveryError::Refused) => return Err(NoAnswer("nobody is there".into()).into()),
            Err(DeliveryError::Dropped) => {
                sleep_until(began + limit.min(KEEP_ALIVE_TIMEOUT)).await;
                return Err(NoAnswer("no connection".into()).into());
            }
        };
        let broken = Arc::new(AtomicBool::new(false));
        let (outward, breaks) = (route.clone(), Arc::clone(&broken));
        let carried = requests.then(move |request| {
            let (route, broken) = (outward.clone(), Arc::clone(&breaks));
            async move {
                let arrived = route.deliver_stream_message(boot_id, true).await;
                broken.fetch_or(!arrived, Ordering::Relaxed);
                arrived.then_some(request)
            }
        });
        let carried = carried.take_while(|request| future::ready(request.is_some()));
        let carried = carried.filter_map(future::ready);
        let answers = inbox.append_stream(carried.boxed());
        let answers = stream::unfold(Some(answers), move |answers| {
            let (route, broken) = (route.clone(), Arc::clone(&broken));
            async move {
                let mut answers = answers?;
                let error = match route.next_answer(boot_id, &mut answers).await {
                    Some(Ok(answer)) if route.deliver_stream_message(boot_id, false).await => {
                        return Some((Ok(answer), Some(answers)));
                    }
                    Some(Err(error)) => error,
                    None if !broken.load(Ordering::Relaxed) => return None,
                    Some(Ok(_)) | None => {
                        sleep(KEEP_ALIVE_TIMEOUT).await;
                        NoAnswer("the connection is lost".into())
                    }
                };
                Some((Err(error.into()), None))
            }
        });
        Ok(answers.boxed())
    }

    async fn vote(
        &self,
        request: VoteRequest,
        pre: bool,
        limit: Duration,
    ) -> Result<VoteResponse, RpcError> {
        Ok(self
            .route
            .call(limit, move |inbox| async move { inbox.vote(request, pre).await })
            .await?)
    }

    async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: PeerSnapshot,
        cancel: CancelSignal,
        limit: Duration,
    ) -> Result<SnapshotResponse, StreamingError> {
        let mut bytes = Vec::new();
        let read = snapshot.snapshot.reader().read_to_end(&mut bytes);
        read.map_err(|error| NoAnswer(error.to_string()))?;
        let snapshot = PeerSnapshot { snapshot: SnapshotData::from_bytes(bytes), ..snapshot };
        let sending = self
            .route
            .call(limit, move |inbox| async move { inbox.install_snapshot(vote, snapshot).await });
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            answer = sending => {
                let answer = answer?;
                self.route.network.count_snapshot();
                Ok(answer)
            }
        }
    }

    async fn transfer_leader(
        &self,
        request: LeaderTransferRequest,
        limit: Duration,
    ) -> Result<LeaderTransferResponse, RpcError> {
        Ok(self
            .route
            .call(limit, |inbox| async move { inbox.transfer_leader(request).await })
            .await?)
    }

    async fn confirm_leadership(
        &self,
        vote: Vote,
        limit: Duration,
    ) -> Result<LeadershipConfirmation, NoAnswer> {
        self.route.call(limit, move |inbox| async move { inbox.confirm_leadership(vote) }).await
    }

    async fn read_index(
        &self,
        vote: Option<Vote>,
        limit: Duration,
    ) -> Result<Result<u64, NotLeader>, NoAnswer> {
        let own = self.route.network.inbox(self.route.from.0, None);
        let caller = own.ok_or_else(|| NoAnswer("this node does not listen".into()))?.0.node_id();
        self.route
            .call(limit, move |inbox| async move { inbox.read_index(caller, vote, limit).await })
            .await
    }

    async fn member_info(&self, limit: Duration) -> Result<MemberInfo, NoAnswer> {
        self.route.call(limit, move |inbox| async move { Ok(inbox.member_info()) }).await
    }

    async fn state_digest(
        &self,
        index: u64,
        limit: Duration,
    ) -> Result<Option<StateDigest>, NoAnswer> {
        self.route
            .call(limit, move |inbox| async move { Ok(inbox.state_digest(index).await) })
            .await
    }

    async fn history(&self, has_forked: bool, limit: Duration) -> Result<HistoryReport, NoAnswer> {
        let caller = self.route.caller;
        self.route
            .call(limit, move |inbox| async move { inbox.history(caller, has_forked).await })
            .await
    }

    async fn fetch_snapshot(
        &self,
        at_least: u64,
        mut incoming: IncomingSnapshot,
        limit: Duration,
    ) -> Result<PeerSnapshot, NoAnswer> {
        let call = move |inbox: Inbox| async move { inbox.fetch_snapshot(at_least).await };
        let sent = self.route.call(limit, call).await?;
        std::io::copy(&mut sent.snapshot.reader(), &mut incoming)?;
        Ok(PeerSnapshot { snapshot: incoming.into_data()?, ..sent })
    }

    async fn ack_report(&self, limit: Duration) -> Result<AckReport, NoAnswer> {
        let caller = self.route.caller;
        self.route.call(limit, move |inbox| async move { inbox.ack_report(caller).await }).await
    }

    async fn record_acks(
        &self,
        acknowledged: BTreeMap<u64, u64>,
        term: u64,
        limit: Duration,
    ) -> Result<(), NoAnswer> {
        self.route
            .call(limit, move |inbox| async move { inbox.record_acks(&acknowledged, term).await })
            .await
    }

    async fn new_receiver_keys(&self, limit: Duration) -> Result<Vec<u8>, NoAnswer> {
        self.route.call(limit, move |inbox| async move { inbox.new_receiver_keys() }).await
    }

    async fn add_pending_root_key(
        &self,
        next: NextRootKey,
        limit: Duration,
    ) -> Result<Vec<WrappedRootKey>, NoAnswer> {
        self.route.call(limit, move |inbox| async move { inbox.add_pending_root_key(next) }).await
    }

    async fn propose(
        &self,
        command: Proposal,
        limit: Duration,
    ) -> Result<Result<(Outcome, u64), ProposeError>, NoAnswer> {
        let call = move |inbox: Inbox| async move { Ok(inbox.propose(command, limit).await) };
        self.route.call(limit, call).await
    }

    async fn change_membership(
        &self,
        change: MembershipChange,
        limit: Duration,
    ) -> Result<Result<MembershipStatus, MembershipChangeError>, NoAnswer> {
        let caller = self.route.caller;
        let call = move |inbox: Inbox| async move {
            // A member has already forwarded the change to the leader, so do not forward it again.
            let is_member = inbox.membership_status(caller) != MembershipStatus::Absent;
            Ok(inbox.change_membership(change, is_member).await)
        };
        self.route.call(limit, call).await
    }
}
