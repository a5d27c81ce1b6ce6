//! Lists the principals of all accounts that may perform an action on a key.

use keystead_access_analysis::{Actor, Analysis};
use keystead_admin_api::proto;
use keystead_auth::authorisation_query::Requester;
use keystead_review_api::{Escalation, PrincipalKind, Right};
use keystead_state_machine::Key;

use super::simulated_request::SimulatedRequest;
use super::{ExplainError, Explainer, obstacle_notes, to_proto};

/// After so many names, further roles are listed without who may assume them.
const MAX_LISTED_NAMES: usize = 100_000;

impl Explainer<'_> {
    /// Returns the principals that may perform an action on a key, and why each is allowed.
    pub fn who_can(
        &self,
        asked: &proto::Supposition,
    ) -> Result<proto::WhoCanResponse, ExplainError> {
        let simulated = SimulatedRequest::parse(asked)?;
        let resource = simulated.resolve_resource(self, self.account_of(&simulated)?)?;
        let key =
            resource.key().ok_or_else(|| ExplainError::NotFound("There is no such key.".into()))?;
        let decide = |actor: &Actor| {
            let inputs = self.condition_inputs(&simulated.simulation);
            let decision = Requester::new(actor.principal()?, inputs)
                .with_query(&resource, |question| to_proto::decision_proto(&question.decide()));
            decision.filter(|decision| decision.allowed)
        };
        let mut answer = proto::WhoCanResponse {
            action: resource.action.to_string(),
            key: resource.arn_for_policies(self.region.name()),
            notes: obstacle_notes(simulated.action, key),
            considers_all_requests: true,
            index: self.view.applied_index(),
            ..Default::default()
        };
        let (analysis, action, given) = (self.analysis(), Some(resource.action), simulated.given());
        let mut rows = Rows { analysis: &analysis, names: 0, without_paths: Vec::new() };
        for actor in analysis.actors_for(&[key]) {
            let (decision, right) =
                (decide(&actor), analysis.rights(&actor, key, action, &given).pop());
            let escalations = analysis.escalations(&actor, key, action);
            if decision.is_some() || right.is_some() || !escalations.is_empty() {
                add(&mut answer, proto::Able { decision, ..rows.of(&actor) }, right, escalations);
            }
            if let Some((sessions, mut rights)) =
                analysis.federated_rights(&actor, key, action, &given)
            {
                let row = proto::Able { taken_by: vec![actor.name], ..rows.of(&sessions) };
                add(&mut answer, row, rights.pop(), Vec::new());
            }
        }
        answer.notes.extend(rows.note());
        answer.notes.extend(self.stored_keys_note(key));
        answer.notes.extend(self.related_keys_note(key));
        Ok(answer)
    }

    fn stored_keys_note(&self, key: &Key) -> Option<String> {
        let count = self.view.stored_keys().amount_of(key.id).count;
        (count > 0).then(|| {
            format!(
                "Clients of KMIP or KV keep {count} stored keys under this key. Fetching one takes \
                 kms:Decrypt, and destroying one takes kms:DestroyStoredKey."
            )
        })
    }

    fn related_keys_note(&self, key: &Key) -> Option<String> {
        let related = key.multi_region.as_deref()?;
        let replicas = related.replicas.iter().map(|replica| &replica.region);
        let all = std::iter::once(&related.primary).chain(replicas);
        let others = all.filter(|region| *region != self.region.name());
        let others = Vec::from_iter(others.map(ToString::to_string)).join(", ");
        (!others.is_empty()).then(|| {
            format!(
                "This answer does not cover the related keys in {others}. They have the same key \
                 material, but their own policies and grants. Ask there too."
            )
        })
    }
}

/// `row` has a decision if the request with only the given values is allowed.
fn add(
    answer: &mut proto::WhoCanResponse,
    row: proto::Able,
    right: Option<Right>,
    ways: Vec<Escalation>,
) {
    if let Some(is_certain) = ways.first().map(|way| way.is_certain) {
        let alike = ways.into_iter().filter(|way| way.is_certain == is_certain);
        let (escalations, undecided) = (alike.map(|way| way.action).collect(), !is_certain);
        answer.escalating.push(proto::Able {
            escalations,
            undecided,
            decision: None,
            ..row.clone()
        });
    }
    if row.decision.is_some() {
        answer.able.push(proto::Able { conditions: right.unwrap_or_default().conditions, ..row });
    } else if let Some(Right { allowed_by, conditions, is_undecided: undecided, .. }) = right {
        let reason = format!("allowed by {}", allowed_by.join(" and "));
        let decision = Some(proto::Decision { reason, ..Default::default() });
        answer.conditional.push(proto::Able { decision, conditions, undecided, ..row });
    }
}

/// Names actors, and who can become them.
struct Rows<'a, 'w> {
    analysis: &'a Analysis<'w>,
    names: usize,
    without_paths: Vec<String>,
}

impl Rows<'_, '_> {
    fn of(&mut self, actor: &Actor) -> proto::Able {
        let has_room = self.names < MAX_LISTED_NAMES || actor.kind != PrincipalKind::Role;
        let paths = has_room.then(|| self.analysis.paths_to(actor).ok()).flatten();
        self.without_paths.extend(paths.is_none().then(|| actor.name.clone()));
        let paths = paths.unwrap_or_default();
        self.names +=
            paths.iter().map(|path| path.roles.len() + path.conditions.len()).sum::<usize>();
        let indirect = paths.iter().filter(|path| !path.is_direct()).map(|path| proto::RolePath {
            principal: path.principal.clone(),
            through: path.through().to_vec(),
            conditions: path.conditions.clone(),
        });
        proto::Able {
            principal: actor.name.clone(),
            kind: format!("{:?}", actor.kind).to_lowercase(),
            paths: indirect.collect(),
            taken_by: paths.into_iter().map(|path| path.principal).collect(),
            ..Default::default()
        }
    }

    fn note(&self) -> Option<String> {
        let (first, count) = (self.without_paths.first()?, self.without_paths.len());
        Some(format!(
            "There are too many users and roles: for the last {count} roles, from {first} on, this \
             list does not say who may assume them. Read their trust policies."
        ))
    }
}
