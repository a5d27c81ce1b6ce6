//! Hands the trail of a member that is to be removed to the member with the most room. The command
//! drives the steps, because a large trail takes longer than a call may.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::future::join_all;
use keystead_audit_api::{HandOverStep, HandedOver};
use keystead_audit_store::{Store, TrailFile};
use keystead_raft::{MemberStatus, MembershipChange, MembershipChangeError};
use keystead_state_machine::TRAILS_VERSION;
use keystead_types::UnixMillis;
use tokio::time::timeout;

use crate::delivery::trail_name;
use crate::keys::text;
use crate::questions::{Answer, Handover, Question, UNEXPECTED_ANSWER};
use crate::service::{CloudTrail, Stage};

const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
const PULL_TIME: Duration = Duration::from_secs(3);
/// If its removal does not follow, a member serves again after this time.
const CLOSED_TIME: Duration = Duration::from_secs(60);

impl CloudTrail {
    pub(crate) async fn hand_over(
        self: &Arc<Self>,
        name: &str,
        step: HandOverStep,
    ) -> Result<HandedOver, String> {
        let members = self.members();
        let named = Vec::from_iter(
            members.iter().filter(|one| one.id.to_string() == name || one.member.name == name),
        );
        let [source] = named[..] else {
            return Ok(HandedOver {
                is_unknown: true,
                failure: Some(format!("{name:?} does not name one member")),
                at_risk: Some("its records".to_owned()),
                ..HandedOver::default()
            });
        };
        if step == HandOverStep::Check {
            let check = MembershipChange::CheckRemoval(source.id);
            let refusal = match self.region.node().change_membership(check).await {
                Err(MembershipChangeError::Refused(reason)) => Some(reason),
                _ => None,
            };
            return Ok(HandedOver { refusal, ..HandedOver::default() });
        }
        let done = self.take_step(source, &members, step).await;
        let done = done
            .unwrap_or_else(|cause| HandedOver { failure: Some(cause), ..HandedOver::default() });
        Ok(HandedOver { at_risk: self.at_risk(source).await, ..done })
    }

    async fn take_step(
        self: &Arc<Self>,
        leaving: &MemberStatus,
        members: &[MemberStatus],
        step: HandOverStep,
    ) -> Result<HandedOver, String> {
        if self.region.view().cluster_version() < TRAILS_VERSION {
            return Err("that needs version 0.4.0 on all members".to_owned());
        }
        let (source, ask) =
            (leaving.id.0, |member, question| self.ask(member, Question::HandOver(question)));
        if step == HandOverStep::Cancel {
            let reopening = timeout(PROBE_TIMEOUT, ask(leaving, Handover::Reopen));
            return reopening.await.map_err(text)?.map(|_| HandedOver::default());
        }
        // Its removal will be refused, so it must not stop answering.
        if self.region.node().leader().is_some_and(|(leader, _)| leader == leaving.id) {
            return Err("the member was the leader".to_owned());
        }
        let probes = join_all(
            members
                .iter()
                .map(|member| timeout(PROBE_TIMEOUT, ask(member, Handover::Room { source }))),
        )
        .await;
        let mut rooms = Vec::from_iter(members.iter().zip(probes).filter_map(
            |(member, answer)| match answer {
                Ok(Ok(Answer::Room { has_begun, bytes })) => Some(((has_begun, bytes), member)),
                _ => None,
            },
        ));
        let own = rooms
            .iter()
            .position(|(_, member)| member.id == leaving.id)
            .ok_or("the member does not answer")?;
        rooms.remove(own);
        let (_, heir) =
            rooms.into_iter().max_by_key(|(room, _)| *room).ok_or("no other member answers")?;
        let (member, question) = match step {
            HandOverStep::Close => (leaving, Handover::Close),
            _ => (heir, Handover::Pull { source, is_last: step == HandOverStep::Finish }),
        };
        match ask(member, question)
            .await
            .map_err(|cause| format!("member {}: {cause}", member.member.name))?
        {
            Answer::BytesLeft(bytes_left) => Ok(HandedOver {
                heir: heir.member.name.clone(),
                bytes_left,
                ..HandedOver::default()
            }),
            _ => Err(UNEXPECTED_ANSWER.to_owned()),
        }
    }

    async fn at_risk(&self, member: &MemberStatus) -> Option<String> {
        let view = self.current_view().await;
        let Some(trail) =
            view.audit().trails().find(|one| one.node_id == member.id.0 && one.ended == 0)
        else {
            return Some("the records of all requests that it has answered".to_owned());
        };
        let (first, since) = view
            .audit()
            .delivery(&trail.origin)
            .map_or((0, trail.since), |one| (one.end, one.until));
        let (count, more) =
            (trail.size.saturating_sub(first), if trail.closed { "" } else { " or more" });
        let since =
            if since > 0 { format!(" since {}", UnixMillis(since * 1000)) } else { String::new() };
        (count > 0 || !trail.closed)
            .then(|| format!("the {count}{more} records that it has written{since}"))
    }

    pub(crate) async fn answer_handover(
        self: &Arc<Self>,
        question: Handover,
    ) -> Result<Answer, String> {
        match question {
            Handover::Room { source } => {
                let name = self.source(source)?.1;
                // Two members that leave at one time must not inherit from each other.
                let stays = !self.trail.gate.is_refusing();
                let measure = move |store: &Store| {
                    Ok(Answer::Room {
                        has_begun: stays && store.has_draft(&name),
                        bytes: if stays { store.room() } else { 0 },
                    })
                };
                self.with_store(measure).await.map_err(text)
            }
            Handover::Pull { source, is_last } => {
                let (member, name) = self.source(source)?;
                self.pull(&member, &name, is_last).await.map(Answer::BytesLeft)
            }
            Handover::ListFiles => {
                if self.trail.gate.is_refusing()
                    && let Stage::Leaving(until) = &mut *self.stage.lock().await
                {
                    *until = Instant::now() + CLOSED_TIME;
                }
                self.with_store(Store::files_to_hand_over).await.map(Answer::Files).map_err(text)
            }
            Handover::ReadFile(file, offset) => {
                let read = move |store: &Store| {
                    Ok(store.read_part(&file, offset)?.map(|part| STANDARD.encode(part)))
                };
                self.with_store(read).await.map(Answer::Part).map_err(text)
            }
            Handover::Close => self.close_for_removal().await.map(|()| Answer::BytesLeft(0)),
            Handover::Reopen => {
                if let Stage::Leaving(until) = &mut *self.stage.lock().await {
                    *until = Instant::now();
                }
                self.report().await.map(|()| Answer::BytesLeft(0))
            }
        }
    }

    /// Returns a member, and the name that its trail has in `inherited`.
    fn source(&self, id: u64) -> Result<(MemberStatus, String), String> {
        let member =
            self.members().into_iter().find(|one| one.id.0 == id).ok_or("the node is no member")?;
        let name = format!("{}-{}", trail_name(&member.member.name), member.id);
        Ok((member, name))
    }

    async fn close_for_removal(&self) -> Result<(), String> {
        // Without a majority no removal follows, so the node must not stop answering.
        self.region.barrier(Instant::now() + PROBE_TIMEOUT).await.map_err(text)?;
        self.start_signing().await?;
        let mut stage = self.stage.lock().await;
        if *stage == Stage::Stopped {
            return Err("it is stopping".to_owned());
        }
        *stage = Stage::Leaving(Instant::now() + CLOSED_TIME);
        self.trail.gate.refuse();
        self.write_changes().await;
        self.checkpoint_and_anchor(true).await?;
        // The heir counts what is left.
        let _ = tokio::join!(timeout(PULL_TIME, self.report_last_counts()), self.deliver_rest());
        Ok(())
    }

    /// Copies files for a while. Returns how many bytes are left.
    async fn pull(&self, source: &MemberStatus, name: &str, is_last: bool) -> Result<u64, String> {
        let deadline = Instant::now() + PULL_TIME;
        let Answer::Files(listed) =
            self.ask_other(source, Question::HandOver(Handover::ListFiles)).await?
        else {
            return Err(UNEXPECTED_ANSWER.to_owned());
        };
        let (mut lacking, draft) = (listed.clone(), name.to_owned());
        let comparing = self.with_store(move |store| {
            lacking.retain(|file| file.is_note() || !store.draft_has(&draft, file));
            Ok((lacking, store.room()))
        });
        let (mut lacking, room) = comparing.await.map_err(text)?;
        lacking.sort_by_key(TrailFile::is_note);
        let mut left: u64 = lacking.iter().map(|file| file.bytes).sum();
        if left > room {
            let draft = name.to_owned();
            self.with_store(move |store| store.remove_draft(&draft)).await.map_err(text)?;
            return Err(format!(
                "it has room for {room} of {left} bytes; see audit.max_size, and its disk"
            ));
        }
        for file in lacking {
            let Some(contents) = self.fetch(source, &file).await? else { return Ok(left.max(1)) };
            let (draft, is_note) = (name.to_owned(), file.is_note());
            left -= file.bytes;
            self.with_store(move |store| store.add_to_draft(&draft, &file, &contents))
                .await
                .map_err(text)?;
            if !is_note && Instant::now() > deadline {
                return Ok(left.max(1));
            }
        }
        if is_last {
            // The trail may have a signature by a key that this node does not have yet.
            let view = self.current_view().await;
            self.start_signing().await?;
            let draft = name.to_owned();
            self.with_store(move |store| store.inherit(&draft, &listed)).await.map_err(text)?;
            if !view
                .audit()
                .trails()
                .any(|one| (one.node_id, one.ended, one.closed) == (source.id.0, 0, true))
            {
                return Err(
                    "it has all but the last records, because the trail was not closed".to_owned()
                );
            }
        }
        Ok(0)
    }

    /// Returns `None` if the file has changed since it was listed.
    async fn fetch(
        &self,
        source: &MemberStatus,
        file: &TrailFile,
    ) -> Result<Option<Vec<u8>>, String> {
        let mut contents = Vec::new();
        while (contents.len() as u64) < file.bytes {
            let question = Handover::ReadFile(file.clone(), contents.len() as u64);
            match self.ask_other(source, Question::HandOver(question)).await? {
                Answer::Part(Some(part)) if !part.is_empty() => {
                    STANDARD.decode_vec(part, &mut contents).map_err(text)?
                }
                _ => return Ok(None),
            }
        }
        Ok(Some(contents))
    }
}
