//! Asks the other members for their findings, and answers them. None of this needs a quorum.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared, join_all};
use keystead_health::Answer;
use keystead_raft::peer::is_sealed_at;
use keystead_raft::traits::NoAnswer;
use keystead_raft::{Member, MemberStatus, Node};
use tokio::time::timeout_at;

use super::own;
use crate::health_state::Silence;
use crate::readiness::Readiness;

/// A member needs up to two seconds if its own checks hang.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Lets a node that has started answer the other members.
pub fn answer_health_questions(readiness: &Arc<Readiness>) {
    let Some(node) = own::node(readiness) else { return };
    // The node must not keep its owner alive.
    let weak = Arc::downgrade(readiness);
    node.set_health_service(Arc::new(move |details: Bytes| answer(weak.upgrade(), &details)));
}

/// `details` are empty, or the id of a request for the thorough restart check.
fn answer(
    readiness: Option<Arc<Readiness>>,
    details: &[u8],
) -> BoxFuture<'static, Result<Bytes, NoAnswer>> {
    let request_id = details.first_chunk().copied().map(u64::from_be_bytes);
    Box::pin(async move {
        let readiness = readiness.ok_or_else(|| NoAnswer("it is stopping".to_owned()))?;
        Ok(Bytes::from(own::check_and_look(&readiness, request_id).await.encode()))
    })
}

/// Returns the health of the whole cluster, within `TIMEOUT`.
pub fn of_cluster(readiness: &Arc<Readiness>) -> BoxFuture<'_, Answer> {
    Box::pin(gather(readiness, None, std::future::ready(Vec::new()).boxed().shared()))
}

/// Like [`of_cluster`], and makes each member check thoroughly whether it would start again. Repeat the
/// call with the same id until the answer names no member as checking.
pub fn of_checked_cluster(readiness: &Arc<Readiness>, request_id: u64) -> BoxFuture<'_, Answer> {
    Box::pin(gather(readiness, Some(request_id), std::future::ready(Vec::new()).boxed().shared()))
}

/// Like [`of_cluster`], for a call that has another purpose, and that a hanging member must not
/// delay. It stops waiting for the members that fail the short request for their version.
pub fn of_responsive_members(readiness: &Arc<Readiness>) -> BoxFuture<'_, Answer> {
    let unresponsive = async {
        let Some(node) = own::node(readiness) else { return Vec::new() };
        let infos = node.member_infos().await.into_iter();
        infos.filter(|(_, info)| info.is_none()).map(|(member, _)| member).collect()
    };
    Box::pin(gather(readiness, None, unresponsive.boxed().shared()))
}

/// Resolves to the members whose answers are no longer waited for.
type Unresponsive<'a> = Shared<BoxFuture<'a, Vec<Member>>>;

async fn gather(
    readiness: &Arc<Readiness>,
    request_id: Option<u64>,
    unresponsive: Unresponsive<'_>,
) -> Answer {
    let own = own::check_and_look(readiness, request_id);
    let (own, others) = tokio::join!(own, ask_others(readiness, request_id, unresponsive));
    Answer::merge(others.into_iter().chain([own]))
}

async fn ask_others(
    readiness: &Readiness,
    request_id: Option<u64>,
    unresponsive: Unresponsive<'_>,
) -> Vec<Answer> {
    let Some(node) = own::node(readiness) else {
        let seeds = readiness.health.notes().seeds.join(", ");
        let whom = if seeds.is_empty() { seeds } else { format!(" ({seeds})") };
        let reason = format!("this node is {}", readiness.not_started_reason());
        return vec![Answer::missing(format!("the other members{whom}"), reason)];
    };
    let question = Question { readiness, node, request_id };
    let asking = |other| question.ask_if_responsive(other, unresponsive.clone());
    join_all(others(node).into_iter().map(asking)).await
}

/// What this node asks each other member.
struct Question<'a> {
    readiness: &'a Readiness,
    node: &'a Node,
    /// The id of an operator's request for the thorough restart check.
    request_id: Option<u64>,
}

impl Question<'_> {
    async fn ask_if_responsive(
        &self,
        other: MemberStatus,
        unresponsive: Unresponsive<'_>,
    ) -> Answer {
        let mut asking = pin!(self.ask(&other));
        let is_unresponsive = tokio::select! {
            biased;
            answer = &mut asking => return answer,
            members = unresponsive => members.contains(&other.member),
        };
        // The members reject all calls of a removed node. `ask` reports the removal as the reason.
        if is_unresponsive && !was_removed(self.readiness) {
            let reason = "it is down, sealed or cut off (it has not even told its version)";
            return Answer::missing(&other.member.name, reason);
        }
        asking.await
    }

    async fn ask(&self, other: &MemberStatus) -> Answer {
        let deadline = Instant::now() + TIMEOUT;
        let Some(request_id) = self.request_id else {
            return self.ask_plainly(other, deadline).await;
        };
        let details = request_id.to_be_bytes();
        let reply = self.node.ask_for_health((other.id, &other.member), &details, TIMEOUT).await;
        if let Some(answer) = reply.ok().and_then(|json| Answer::decode(&json)) {
            return answer;
        }
        let mut answer = self.ask_plainly(other, deadline).await;
        if !answer.asked.is_empty() {
            let reason = "it has not checked its files; releases before 0.7.0 cannot";
            answer.not_asked.extend(Answer::missing(&other.member.name, reason).not_asked);
        }
        answer
    }

    async fn ask_plainly(&self, other: &MemberStatus, deadline: Instant) -> Answer {
        let limit = deadline.saturating_duration_since(Instant::now());
        let reason = match self.node.ask_for_health((other.id, &other.member), &[], limit).await {
            Ok(json) => {
                self.readiness.health.notes().silent.remove(&other.id);
                match Answer::decode(&json) {
                    Some(answer) => return answer,
                    None => "this release cannot read its answer".to_owned(),
                }
            }
            Err(_) if was_removed(self.readiness) => {
                "this node was removed from its cluster".to_owned()
            }
            Err(error) => {
                // Older releases refuse the question about health, but answer this one.
                let contact = timeout_at(deadline.into(), contact(self.node, other)).await;
                match contact.unwrap_or(Contact::Silent) {
                    Contact::Answers => {
                        "it runs a release before 0.6.0, or is starting or stopping".to_owned()
                    }
                    Contact::Sealed => "it is sealed".to_owned(),
                    Contact::Silent => format!("it is down, sealed or cut off ({error})"),
                }
            }
        };
        Answer::missing(&other.member.name, reason)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Contact {
    Answers,
    Sealed,
    /// A sealed member of a release before 0.7.0 is silent too.
    Silent,
}

/// Calls a member with a request that older releases know too.
async fn contact(node: &Node, other: &MemberStatus) -> Contact {
    if node.is_reachable(other.id).await {
        Contact::Answers
    } else if is_sealed_at(&other.member.address, other.id).await {
        Contact::Sealed
    } else {
        Contact::Silent
    }
}

fn was_removed(readiness: &Readiness) -> bool {
    readiness.regions().unwrap_or_default().iter().any(|served| served.enrolment.was_removed())
}

/// Finds out who answers.
pub(super) async fn note_silent_members(readiness: &Readiness) {
    let Some(node) = own::node(readiness) else { return };
    let others = others(node);
    let contacts = join_all(others.iter().map(|other| contact(node, other))).await;
    let mut notes = readiness.health.notes();
    let former = std::mem::take(&mut notes.silent);
    notes.reached.clear();
    for (other, contact) in others.iter().zip(contacts) {
        if contact == Contact::Answers {
            notes.reached.push(other.member.name.clone());
            continue;
        }
        let since = former.get(&other.id).map_or_else(Instant::now, |silence| silence.since);
        notes.silent.insert(other.id, Silence { since, is_sealed: contact == Contact::Sealed });
    }
    // A successor has the name of the silent member that it replaces.
    let silent = others.iter().filter(|other| notes.silent.contains_key(&other.id));
    let silent_names = Vec::from_iter(silent.map(|other| &other.member.name));
    notes.reached.retain(|name| !silent_names.contains(&name));
}

fn others(node: &Node) -> Vec<MemberStatus> {
    node.members().into_iter().filter(|member| member.id != node.id()).collect()
}
