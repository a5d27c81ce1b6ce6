//! Asks all members about their trails, and combines their answers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use keystead_audit::UNBOUNDED_FILE_WARNING;
use keystead_audit_api::{
    Caller, FOURTH_VERSION, Filter, Followed, Request, SECOND_VERSION, Search, Searched, Status,
    Wanted,
};
use keystead_audit_store::{Position, Proof, Query};
use keystead_raft::MemberStatus;
use keystead_types::{AccountId, NodeId};
use serde::Serialize;

use crate::filter;
use crate::keys::{self, text};
use crate::questions::{Answer, NO_ANSWER, NO_MEMBER, Question, Reader, UNEXPECTED_ANSWER};
use crate::service::CloudTrail;

/// More than a member waits and reads for one response.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(12);
const MAX_LIMIT: usize = 5000;
const MAX_ACCESS_KEYS: usize = 100;
const MAX_OPERATIONS: usize = 100;

impl CloudTrail {
    /// Answers a [`Request`] in JSON. For an account, it shows only what that may see.
    pub fn execute(
        self: &Arc<Self>,
        request: Request,
        account: Option<AccountId>,
    ) -> BoxFuture<'_, Result<Vec<u8>, String>> {
        Box::pin(async move {
            let restrict = |filter: Filter| match account.map(|account| account.to_string()) {
                _ if filter.operations.len() > MAX_OPERATIONS => {
                    Err(format!("a search can name at most {MAX_OPERATIONS} operations"))
                }
                _ if filter.access_key_ids.len() > MAX_ACCESS_KEYS => {
                    Err(format!("a search can name at most {MAX_ACCESS_KEYS} access keys"))
                }
                Some(own) if filter.account.as_ref().is_some_and(|other| *other != own) => {
                    Err(format!("these credentials can search only the records of account {own}"))
                }
                own => Ok(Filter { account: own.or(filter.account), ..filter }),
            };
            let reader = if account.is_some() { Reader::Account } else { Reader::Operator };
            match request {
                Request::Search(search) => {
                    let search = Search { filter: restrict(search.filter)?, ..search };
                    to_json(&self.search_or_count(search, reader).await?)
                }
                Request::Follow { filter, positions } => {
                    to_json(&self.follow(&restrict(filter)?, positions, reader).await?)
                }
                _ if account.is_some() => Err("only operators can do this".to_owned()),
                Request::Status => to_json(&self.status()?),
                Request::ListGaps => to_json(&self.list_gaps().await?),
                Request::Verify { member, progress, checkpoints } => {
                    self.verify(&member, Question::Verify(progress, checkpoints)).await
                }
                Request::VerifyInherited { member, trail, progress } => {
                    self.verify(&member, Question::VerifyInherited(trail, progress)).await
                }
                Request::HandOver { member, step } => {
                    to_json(&self.hand_over(&member, step).await?)
                }
                Request::Prove(event_id) => to_json(&self.prove(event_id).await?),
            }
        })
    }

    pub(crate) fn members(&self) -> Vec<MemberStatus> {
        let mut members = self.region.node().status().members;
        // A development node has no name.
        let unnamed = members.iter_mut().filter(|one| one.member.name.is_empty());
        unnamed.for_each(|one| one.member.name = one.id.to_string());
        members
    }

    pub(crate) fn own_name(&self) -> Option<String> {
        self.members()
            .into_iter()
            .find(|one| one.id == self.region.node().id())
            .map(|one| one.member.name)
    }

    pub(crate) async fn ask(
        self: &Arc<Self>,
        member: &MemberStatus,
        question: Question,
    ) -> Result<Answer, String> {
        if member.id == self.region.node().id() {
            return Box::pin(self.answer(question)).await;
        }
        self.ask_other(member, question).await
    }

    pub(crate) async fn ask_other(
        &self,
        member: &MemberStatus,
        question: Question,
    ) -> Result<Answer, String> {
        let (node, request) = (self.region.node(), to_json(&question)?.into());
        let response = node.call_member((member.id, &member.member), request, MEMBER_TIMEOUT).await;
        let explain = |error| format!("{NO_ANSWER}: {error}");
        serde_json::from_slice(&response.map_err(explain)?).map_err(text)?
    }

    /// Returns the answers of the members, and a sentence for each that gave none.
    pub(crate) async fn ask_all(
        self: &Arc<Self>,
        question: impl Fn(&MemberStatus) -> Question,
    ) -> (Vec<(MemberStatus, Answer)>, Vec<String>) {
        let members = self.members();
        let results =
            join_all(members.iter().map(|member| self.ask(member, question(member)))).await;
        let (mut answers, mut failures) = (Vec::new(), Vec::new());
        if members.is_empty() {
            failures.push(NO_MEMBER.to_owned());
        }
        for (member, result) in members.into_iter().zip(results) {
            match result {
                Ok(answer) => answers.push((member, answer)),
                Err(cause) => failures.push(format!("member {}: {cause}", member.member.name)),
            }
        }
        (answers, failures)
    }

    async fn search_or_count(
        self: &Arc<Self>,
        search: Search,
        reader: Reader,
    ) -> Result<Searched, String> {
        let Search {
            filter,
            since,
            until,
            oldest_first,
            after,
            limit,
            wanted,
            by_material,
            by_person,
            version,
        } = search;
        let people = self.select_people(&filter, reader, after.is_none()).await?;
        let conditions = filter::conditions(&filter, &people, &self.region.view());
        let limit = limit.min(MAX_LIMIT);
        let query = Query { conditions, since, until, oldest_first, after, limit };
        let counts =
            if wanted == Wanted::Counts { self.counts(&filter, query.span()).await } else { None };
        let mut searched = match counts {
            Some(counts) => counts,
            None => self.search(query, reader, wanted).await,
        };
        if let Some(counted) = searched.counted.as_mut().filter(|_| !by_material || !by_person) {
            let remove_unwanted = |caller: &mut Caller| {
                if !by_material {
                    caller.material.clear();
                }
                if !by_person {
                    caller.person = None;
                }
            };
            counted.usage.forget(remove_unwanted);
            counted.partial_days.iter_mut().for_each(|(_, usage)| usage.forget(remove_unwanted));
        }
        searched
            .page
            .gaps
            .retain(|gap| !gap.is_expired || since.is_some() || version >= SECOND_VERSION);
        Ok(Searched {
            version: FOURTH_VERSION,
            selection: people.description(),
            person: people.person_id(),
            ..searched
        })
    }

    async fn verify(self: &Arc<Self>, member: &str, question: Question) -> Result<Vec<u8>, String> {
        let found = self.members().into_iter().find(|one| one.id.to_string() == member);
        match self.ask(&found.ok_or("the node is no member")?, question).await? {
            Answer::Report(report) => to_json(&report),
            _ => Err(UNEXPECTED_ANSWER.to_owned()),
        }
    }

    async fn follow(
        self: &Arc<Self>,
        filter: &Filter,
        positions: Option<BTreeMap<String, Position>>,
        reader: Reader,
    ) -> Result<Followed, String> {
        let people = self.select_people(filter, reader, positions.is_none()).await?;
        let conditions = filter::conditions(filter, &people, &self.region.view());
        let (mut positions, members) = (positions.unwrap_or_default(), self.members());
        // A client that sees other members than before searches for what it has missed.
        positions.retain(|id, _| members.iter().any(|member| member.id.to_string() == *id));
        let question = |one: &MemberStatus| {
            Question::Follow(
                conditions.clone(),
                positions.get(&one.id.to_string()).copied(),
                reader,
            )
        };
        let (answers, failures) = self.ask_all(question).await;
        let mut followed = Followed { positions, failures, ..Followed::default() };
        for (member, answer) in answers {
            let Answer::Lines(new) = answer else { continue };
            followed.lines.extend(new.lines);
            followed.positions.insert(member.id.to_string(), new.position);
            followed.has_more |= new.has_more;
            if new.has_skipped {
                followed.failures.push(format!("member {}: records are gone", member.member.name));
            }
        }
        Ok(followed)
    }

    async fn prove(self: &Arc<Self>, event_id: String) -> Result<String, String> {
        keys::verifier(&self.region.view())?;
        let (answers, failures) = self.ask_all(|_| Question::Prove(event_id.clone())).await;
        let proofs = answers.into_iter().filter_map(|(_, answer)| match answer {
            Answer::Proof(proof) => proof,
            _ => None,
        });
        let proof =
            proofs.min_by_key(|text| text.parse().is_ok_and(|proof: Proof| proof.is_adopted()));
        proof.ok_or_else(|| match failures.is_empty() {
            true => "no member has a record with this event id; `keystead audit search --id` names the gaps".to_owned(),
            false => format!("no member could prove it; {}", failures.join("; ")),
        })
    }

    fn status(&self) -> Result<Status, String> {
        let view = self.region.view();
        self.store().map_err(text)?;
        let members = self.members().into_iter().map(|one| (one.id.to_string(), one.member.name));
        let anchors = view.audit().anchors();
        let mut trails = Vec::from_iter(
            view.audit().trails().filter(|one| one.ended > 0 && !one.name.is_empty()),
        );
        trails.sort_by_key(|one| std::cmp::Reverse(one.ended));
        Ok(Status {
            former_members: trails
                .iter()
                .map(|one| (NodeId(one.node_id).to_string(), one.name.clone()))
                .collect(),
            verifier_key: keys::verifier(&view)?.to_string(),
            node: self.region.node().id().to_string(),
            members: members.collect(),
            warnings: Vec::from_iter(
                self.trail.has_unbounded_file().then(|| UNBOUNDED_FILE_WARNING.to_owned()),
            ),
            checkpoints: anchors
                .map(|one| (NodeId(one.node_id).to_string(), one.note.clone()))
                .collect(),
        })
    }
}

fn to_json(value: &impl Serialize) -> Result<Vec<u8>, String> {
    serde_json::to_vec(value).map_err(text)
}
