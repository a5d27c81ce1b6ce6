//! Searches the trails of all members, and S3 for what they lack.

use std::sync::Arc;
use std::time::Instant;

use futures::future::join_all;
use keystead_audit_api::{NEEDS_THIRD_VERSION, Searched, Wanted};
use keystead_audit_store::{Gap, Holdings, Page, Query, Term};
use keystead_raft::MemberStatus;
use keystead_region::clock;
use keystead_state_machine::{CREDENTIALS_VERSION, TRAILS_VERSION, View};

use crate::acknowledgements;
use crate::anchoring::BARRIER_TIMEOUT;
use crate::coverage::Coverage;
use crate::questions::{Answer, NO_MEMBER, Question, Reader, UNEXPECTED_ANSWER};
use crate::service::CloudTrail;

impl CloudTrail {
    /// Returns a View with all that the cluster has done. Without a majority, an operator still gets
    /// this node's View, and the answer names the members that are away.
    pub(crate) async fn current_view(&self) -> Arc<View> {
        if self.region.node().leader().is_some() {
            let _ = self.region.barrier(Instant::now() + BARRIER_TIMEOUT).await;
        }
        self.region.view()
    }

    pub(crate) async fn search(
        self: &Arc<Self>,
        query: Query,
        reader: Reader,
        wanted: Wanted,
    ) -> Searched {
        let (view, members) = (self.current_view().await, self.members());
        let answers =
            join_all(members.iter().map(|member| self.search_member(member, &query, reader))).await;
        let (mut coverage, mut pages) = (Coverage::new(&view, &members), Vec::new());
        let mut failures = Vec::from_iter(members.is_empty().then(|| NO_MEMBER.to_owned()));
        if view.cluster_version() < CREDENTIALS_VERSION
            && query.conditions.iter().flatten().any(Term::is_of_credentials)
        {
            failures.push(NEEDS_THIRD_VERSION.to_owned());
        }
        for (member, answer) in members.iter().zip(answers) {
            match answer {
                Ok((mut page, holdings)) => {
                    page.gaps.iter_mut().for_each(|gap| gap.member.clone_from(&member.member.name));
                    pages.push(page);
                    holdings.into_iter().for_each(|holdings| coverage.add(member, holdings));
                }
                Err(cause) => failures.push(format!("member {}: {cause}", member.member.name)),
            }
        }
        let (mut page, missing) = (Page::merge(&query, pages), coverage.missing());
        match &self.delivered {
            Some(delivered) => {
                let redaction = (wanted != Wanted::Gaps).then(|| reader.redaction());
                page = delivered
                    .complete(page, (&query, redaction), (&view, self.expiry()), missing)
                    .await;
            }
            None => page.gaps.extend(missing.into_iter().map(|one| one.gap)),
        }
        let mut page = Page::merge(&query, vec![page]);
        self.finish_gaps(&view, &mut page.gaps);
        Searched { page, failures, ..Searched::default() }
    }

    /// A member of release 0.3.0 refuses the first question at once. It names its own gaps.
    async fn search_member(
        self: &Arc<Self>,
        member: &MemberStatus,
        query: &Query,
        reader: Reader,
    ) -> Result<(Page, Option<Holdings>), String> {
        let asked = Instant::now();
        let mut answer = self.ask(member, Question::Find(query.clone(), reader)).await;
        if answer.is_err()
            && self.region.view().cluster_version() < TRAILS_VERSION
            && asked.elapsed() < BARRIER_TIMEOUT
        {
            answer = self.ask(member, Question::Search(query.clone(), reader)).await;
        }
        match answer? {
            Answer::Found(page, holdings) => Ok((page, Some(holdings))),
            Answer::Page(page) => Ok((page, None)),
            _ => Err(UNEXPECTED_ANSWER.to_owned()),
        }
    }

    /// Returns the time before which retention drops requests.
    fn expiry(&self) -> u64 {
        let kept = self.trail.store().map_or(u64::MAX, |store| store.retention().keep_requests_for);
        clock::now().min(self.region.view().certain_clock()).seconds().saturating_sub(kept)
    }

    /// Prepares the gaps of an answer: joins them, and marks those that are acknowledged or expired.
    pub(crate) fn finish_gaps(&self, view: &View, gaps: &mut Vec<Gap>) {
        acknowledgements::mark(view, gaps);
        Gap::merge_for_answer(gaps);
        self.expire(gaps);
    }

    /// A loss stops being an error when retention would have dropped its requests. It is still named.
    pub(crate) fn expire(&self, gaps: &mut [Gap]) {
        let expiry = self.expiry();
        gaps.iter_mut().for_each(|gap| gap.is_expired |= gap.until < expiry);
    }
}
