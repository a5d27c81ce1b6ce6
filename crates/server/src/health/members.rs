//! Asks the other members for their findings, and answers them. None of this needs a quorum.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared, join_all};
use keystead_health::Answer;
use keystead_raft::traits::NoAnswer;
use keystead_raft::{Member, MemberStatus, Node};
use tokio::time::timeout;

use super::own;
use crate::readiness::Readiness;

/// A member needs up to two seconds if its own checks hang.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Lets a node that has started answer the other members.
pub fn answer_health_questions(readiness: &Arc<Readiness>) {
    let Some(node) = own::node(readiness) else { return };
    // The node must not keep its owner alive.
    let weak = Arc::downgrade(readiness);
    node.set_health_service(Arc::new(move |_: Bytes| answer(weak.upgrade())));
}

fn answer(readiness: Option<Arc<Readiness>>) -> BoxFuture<'static, Result<Bytes, NoAnswer>> {
    Box::pin(async move {
        let readiness = readiness.ok_or_else(|| NoAnswer("it is stopping".to_owned()))?;
        Ok(Bytes::from(own::check_and_look(&readiness).await.encode()))
    })
}

/// Returns the health of the whole cluster, within `TIMEOUT`.
pub fn of_cluster(readiness: &Arc<Readiness>) -> BoxFuture<'_, Answer> {
    Box::pin(gather(readiness, std::future::ready(Vec::new()).boxed().shared()))
}

/// Like [`of_cluster`], for a call that has another purpose, and that a hanging member must not
/// delay. It stops waiting for the members that fail the short request for their version.
pub fn of_responsive_members(readiness: &Arc<Readiness>) -> BoxFuture<'_, Answer> {
    let unresponsive = async {
        let Some(node) = own::node(readiness) else { return Vec::new() };
        let infos = node.member_infos().await.into_iter();
        infos.filter(|(_, info)| info.is_none()).map(|(member, _)| member).collect()
    };
    Box::pin(gather(readiness, unresponsive.boxed().shared()))
}

/// Resolves to the members whose answers are no longer waited for.
type Unresponsive<'a> = Shared<BoxFuture<'a, Vec<Member>>>;

async fn gather(readiness: &Arc<Readiness>, unresponsive: Unresponsive<'_>) -> Answer {
    let (own, others) =
        tokio::join!(own::check_and_look(readiness), ask_others(readiness, unresponsive));
    Answer::merge(others.into_iter().chain([own]))
}

async fn ask_others(readiness: &Readiness, unresponsive: Unresponsive<'_>) -> Vec<Answer> {
    let Some(node) = own::node(readiness) else {
        let seeds = readiness.health.notes().seeds.join(", ");
        let whom = if seeds.is_empty() { seeds } else { format!(" ({seeds})") };
        let reason = format!("this node is {}", readiness.not_started_reason());
        return vec![Answer::missing(format!("the other members{whom}"), reason)];
    };
    let mut questions = Vec::new();
    for other in others(node) {
        questions.push(ask_if_responsive(readiness, node, other, unresponsive.clone()));
    }
    join_all(questions).await
}

async fn ask_if_responsive(
    readiness: &Readiness,
    node: &Node,
    other: MemberStatus,
    unresponsive: Unresponsive<'_>,
) -> Answer {
    let member = other.member.clone();
    let mut asking = pin!(ask(readiness, node, other));
    let is_unresponsive = tokio::select! {
        biased;
        answer = &mut asking => return answer,
        members = unresponsive => members.contains(&member),
    };
    // The members reject all calls of a removed node. `ask` reports the removal as the reason.
    if is_unresponsive && !was_removed(readiness) {
        let reason = "it is down, sealed or cut off (it has not even told its version)";
        return Answer::missing(member.name, reason);
    }
    asking.await
}

async fn ask(readiness: &Readiness, node: &Node, other: MemberStatus) -> Answer {
    let began = Instant::now();
    let reason = match node.ask_for_health((other.id, &other.member), TIMEOUT).await {
        Ok(json) => {
            readiness.health.notes().silent_since.remove(&other.id);
            match Answer::decode(&json) {
                Some(answer) => return answer,
                None => "this release cannot read its answer".to_owned(),
            }
        }
        Err(_) if was_removed(readiness) => "this node was removed from its cluster".to_owned(),
        Err(error) => {
            // Older releases refuse the question about health, but answer this one.
            let time_left = TIMEOUT.saturating_sub(began.elapsed());
            if !time_left.is_zero()
                && timeout(time_left, node.is_reachable(other.id)).await.unwrap_or(false)
            {
                "it runs a release before 0.6.0, or is starting or stopping".to_owned()
            } else {
                format!("it is down, sealed or cut off ({error})")
            }
        }
    };
    Answer::missing(other.member.name, reason)
}

fn was_removed(readiness: &Readiness) -> bool {
    readiness.regions().unwrap_or_default().iter().any(|served| served.enrolment.was_removed())
}

/// Finds out who answers, with a request that older releases know too.
pub(super) async fn note_silent_members(readiness: &Readiness) {
    let Some(node) = own::node(readiness) else { return };
    let ids = Vec::from_iter(others(node).into_iter().map(|other| other.id));
    let questions = Vec::from_iter(ids.iter().map(|id| node.is_reachable(*id)));
    let answers = join_all(questions).await;
    let mut notes = readiness.health.notes();
    let former = std::mem::take(&mut notes.silent_since);
    for (id, _) in ids.into_iter().zip(answers).filter(|(_, has_answered)| !has_answered) {
        notes.silent_since.insert(id, former.get(&id).copied().unwrap_or_else(Instant::now));
    }
}

fn others(node: &Node) -> Vec<MemberStatus> {
    node.members().into_iter().filter(|member| member.id != node.id()).collect()
}
