//! The members and the health of the cluster, and details of the node that the operator is connected to.

use std::time::Duration;

use anyhow::Result;
use askama::Template;
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto::{self, Expiry, ExpiryKind, Member, RegionStatus};
use keystead_aws_client::now;
use keystead_cluster_client::words::Name;
use keystead_health::{Answer, Finding, Severity, Status};
use keystead_review_api::{Disk, GetClusterHealth, GetNodeHealth, NodeHealth, Traffic, action};

use super::visit::{Outcome, Part, Visit};
use crate::plot::Plot;
use crate::problem::Problem;
use crate::text::{DAY_MS, Time, duration};

/// A cluster without a majority would hold the page up for longer.
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(1);
const SOON_MS: u64 = 30 * DAY_MS;
/// A plot has at least so many bars, so that the first ones are not wide.
const MIN_BARS: usize = 40;
const BAR_MS: u64 = 15_000;

#[derive(Template)]
#[template(path = "cluster.html")]
struct ClusterPage {
    status: proto::StatusResponse,
    region: RegionStatus,
    members: Part<proto::MembersResponse>,
    seals: Part<proto::SealStatusResponse>,
    backups: Part<proto::BackupScheduleResponse>,
    health: Part<NodeHealth>,
    conditions: Option<Answer>,
}

impl ClusterPage {
    /// Returns the colour and the words of the badge in the heading.
    fn badge(&self) -> (&'static str, &'static str) {
        let has_silent_member =
            self.members.iter().flat_map(|all| &all.members).any(Self::is_silent);
        match self.conditions.as_ref().map(Answer::status) {
            _ if !self.status.not_ready.is_empty() => ("bad", "Not serving"),
            Some(Status::Critical) => ("bad", "Serving, but needs attention now"),
            Some(Status::Ok) | None if !has_silent_member => ("good", "Serving"),
            _ => ("warn", "Serving, but needs attention"),
        }
    }

    /// The leader knows it from its heartbeats. Any other node has just asked for the version.
    fn is_silent(member: &Member) -> bool {
        !member.answers.unwrap_or(member.self_ || member.max_cluster_version.is_some())
    }

    /// Only the leader knows how many entries a member lacks.
    fn lag(&self, member: &Member) -> Option<u64> {
        Some(self.region.last_log?.saturating_sub(member.matched?))
    }

    /// Advice about seals and backups does not apply to such a node.
    fn is_ephemeral(&self) -> bool {
        self.seals
            .iter()
            .flat_map(|status| &status.seals)
            .any(|seal| seal.id.starts_with("memory-"))
    }

    fn name(member: &Member) -> &str {
        if member.name.is_empty() { &member.node_id } else { &member.name }
    }

    fn age(ms: &Option<u64>) -> String {
        ms.map_or("none yet".to_owned(), |ms| format!("{} ago", duration(ms)))
    }

    fn space(disk: &Disk) -> String {
        format!(
            "{:.1} of {:.1} GB free",
            disk.available_bytes as f64 / 1e9,
            disk.size_bytes as f64 / 1e9
        )
    }

    fn expiring_thing(expiry: &Expiry) -> String {
        match expiry.kind() {
            ExpiryKind::Certificate => "The certificate in".to_owned(),
            ExpiryKind::Ca => format!("The CA {} in", expiry.subject),
            ExpiryKind::KeyMaterial => "Imported key material of".to_owned(),
            ExpiryKind::Unspecified => String::new(),
        }
    }

    fn expiry_verb(expiry: &Expiry) -> &'static str {
        if expiry.expires_ms < now().0 { "expired" } else { "expires" }
    }

    fn is_soon(time: &u64) -> bool {
        *time < now().0 + SOON_MS
    }

    fn plots(health: &NodeHealth) -> Vec<Plot> {
        let Some(first) = health.traffic.first() else { return Vec::new() };
        let missing = MIN_BARS.saturating_sub(health.traffic.len()) as u64;
        let empty = (1..=missing).rev().map(|back| Traffic {
            end: first.end.saturating_sub(back * BAR_MS),
            ..Traffic::default()
        });
        let traffic: Vec<_> = empty.chain(health.traffic.iter().cloned()).collect();
        let plot = |title, value: fn(&Traffic) -> f64, format| {
            let points =
                traffic.iter().map(|one| (one.end.exact()[11..].to_owned(), value(one), 0.0));
            Plot::new(title, &Vec::from_iter(points), format)
        };
        let number = |value: f64| format!("{}", (value * 100.0).round() / 100.0);
        vec![
            plot("Requests per second", |one| one.requests_per_second, number),
            plot(
                "Latency in ms: 99 % were faster",
                |one| one.p99_seconds.unwrap_or_default() * 1000.0,
                number,
            ),
            plot("Errors per second", |one| one.errors_per_second, number),
        ]
    }
}

fn colour(finding: &Finding) -> &'static str {
    match finding.severity {
        Severity::Critical => "bad",
        Severity::Warning => "warn",
        Severity::Advice => "",
    }
}

/// What the account that the nodes name may see.
#[derive(Template)]
#[template(path = "health.html")]
struct HealthPage {
    conditions: Option<Answer>,
}

impl HealthPage {
    fn badge(&self) -> (&'static str, &'static str) {
        match self.conditions.as_ref().map(Answer::status) {
            Some(Status::Ok) => ("good", "Serving"),
            Some(Status::Critical) => ("bad", "Serving, but needs attention now"),
            _ => ("warn", "Serving, but needs attention"),
        }
    }
}

async fn show_health(visit: &Visit<'_>) -> Outcome {
    if !visit.caller.is_health_account {
        return Err(Problem {
            title: "This account may not see the cluster",
            detail: "The cluster's health concerns all of its accounts.".to_owned(),
            advice: "The cluster's operator can name this account in the nodes' setting health.account.",
            ..Problem::lacks("", "")
        });
    }
    visit.require("see the health of the cluster", action::GET_CLUSTER_HEALTH)?;
    let answer = visit.backend.review(&GetClusterHealth {}).await?;
    let conditions = Some(serde_json::from_value(answer).map_err(anyhow::Error::from)?);
    visit.show("Cluster", &HealthPage { conditions })
}

pub(super) async fn show(visit: &mut Visit<'_>) -> Outcome {
    // Without an answer, the page only lacks the user's name.
    let _ = tokio::time::timeout(IDENTIFY_TIMEOUT, visit.identify()).await;
    if visit.backend.operator.is_none() {
        if visit.is_team() || visit.caller.is_health_account {
            return show_health(visit).await;
        }
        return Err(Problem {
            title: "The console has no operator's access",
            detail: "This page is for operators, and the console has only AWS credentials."
                .to_owned(),
            advice: "Start `keystead console` with --config or --data-dir on a node, or with --address and an operator's \
                certificate. An ephemeral development node has this access only with --demo.",
            ..Problem::lacks("", "")
        });
    }
    let page = read(visit).await?;
    visit.show("Cluster", &page)
}

async fn read(visit: &Visit<'_>) -> Result<ClusterPage> {
    let (mut admin, operator) = visit.backend.admin().await?;
    let (status, name) = (admin.status().await?, || operator.region.clone());
    let region = status
        .regions
        .iter()
        .find(|region| operator.region.is_empty() || region.name == operator.region);
    let conditions = admin.api().health(proto::HealthRequest::default()).await.into_message();
    let request = proto::MembersRequest { region: name(), with_health: false };
    let members = admin.api().members(request).await.into_message();
    let seals = admin
        .root_of_trust()
        .seal_status(proto::SealStatusRequest { region: name() })
        .await
        .into_message();
    let backups = admin
        .root_of_trust()
        .backup_schedule(proto::BackupScheduleRequest { region: name() })
        .await
        .into_message();
    Ok(ClusterPage {
        region: region.cloned().unwrap_or_default(),
        status,
        conditions: conditions.ok().and_then(|response| Answer::decode(&response.json)),
        members: members.map_err(|error| error.to_string()),
        seals: seals.map_err(|error| error.to_string()),
        backups: backups.map_err(|error| error.to_string()),
        health: visit
            .backend
            .review_as_operator(&GetNodeHealth {})
            .await
            .map_err(|error| error.to_string()),
    })
}
