//! Makes the states of a cluster, and adds them to a survey.

use keystead_crypto::keyring::{Keyring, RootKey};
use keystead_lifecycle::recovery::{Beginning, NewIdentity, RecoverySource};
use keystead_raft::offline::{Doubts, KnownMember};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, ChooseHistory, IncarnationCause, outcome};
use keystead_state_machine::{CLUSTER_VERSION, Command, View, apply, required_version};
use keystead_types::{Incarnation, NodeId};

use crate::{Claim, History, NodeReport, Plan, Source, SourceKind, Survey};

#[derive(Clone)]
pub struct Cluster {
    pub view: View,
    tenure: u64,
}

impl Cluster {
    pub fn new() -> Self {
        Self::with(7, CLUSTER_VERSION)
    }

    /// The cluster has the accounts 1 and 2, with the access keys `AK1` and `AK2`.
    pub fn with(id: u8, version: u32) -> Self {
        let operation = Some(Operation::Initialise(proto::Initialise {
            cluster_id: vec![id; 16],
            region: "eu-central-1".into(),
            sealed_roots: Vec::new(),
            domain_key: Some(proto::DomainKeyRecord::default()),
        }));
        let mut view = View::empty();
        apply(&mut view, 1, &Command { version, operation, ..Command::default() }).unwrap();
        Self { view, tenure: 1 }.add_account(1).add_account(2)
    }

    pub fn under_leader(&self, tenure: u64) -> Self {
        Self { tenure, ..self.clone() }
    }

    pub fn add_account(&self, account: u64) -> Self {
        let access_key_id = format!("AK{account}");
        let create = proto::CreateAccount { account, access_key_id, ..Default::default() };
        self.after(Operation::CreateAccount(create))
    }

    pub fn revoke(&self, account: u64) -> Self {
        let access_key_id = format!("AK{account}");
        let delete = proto::DeleteAccessKey { account, access_key_id, user: String::new() };
        self.after(Operation::DeleteAccessKey(delete))
    }

    pub fn after(&self, operation: Operation) -> Self {
        let command = Command {
            principal: "system".into(),
            authorised_at: u64::MAX,
            time_ms: self.view.clock().0 + 1000,
            tenure: self.tenure,
            version: required_version(&operation),
            operation: Some(operation),
            ..Command::default()
        };
        let mut next = self.clone();
        let applied = apply(&mut next.view, self.view.applied_index() + 1, &command).unwrap();
        assert!(!matches!(applied.outcome.result, Some(outcome::Result::Rejected(_))));
        next
    }

    pub fn begin(&self, id: u64, cause: IncarnationCause, choice: ChooseHistory) -> Self {
        let now = self.view.clock().plus(1000);
        let identity = NewIdentity { incarnation: Incarnation(id), node: NodeId(id), now };
        let mut state = self.state();
        let beginning = Beginning { cause, choice, ..Beginning::default() };
        state.begin_incarnation(identity, &[], beginning).unwrap();
        // The beginning has a tenure of its own, whose id is that of the incarnation.
        Self { view: state.view().clone(), tenure: id + 1000 }
    }

    pub fn claim(&self) -> Claim {
        Claim {
            cluster: self.view.cluster_id().unwrap(),
            incarnation: self.view.incarnation(),
            index: Some(self.view.applied_index()),
            time: self.view.clock(),
        }
    }

    pub fn found_in(&self, kind: SourceKind) -> History {
        History::new(self.state(), Source::new(kind, "somewhere", &self.view))
    }

    /// Node 1 is the local one.
    pub fn add_to(&self, survey: &mut Survey, node: NodeReport) {
        let kind = if node.id == NodeId(1) { SourceKind::ThisNode } else { SourceKind::Member };
        survey.add_node(kind, &format!("kms-{}", node.id.0), self.state(), node);
    }

    fn state(&self) -> RecoverySource {
        let keyring = Keyring::new(&RootKey::decode(&[1; 32]).unwrap()).unwrap();
        RecoverySource::from_member(self.view.clone(), 1, &keyring)
    }
}

/// Returns an intact one of three voters, which does not serve.
pub fn idle_node(id: u64) -> NodeReport {
    let member = |id| KnownMember {
        id: NodeId(id),
        name: format!("kms-{id}"),
        address: String::new(),
        is_voter: true,
    };
    NodeReport {
        id: NodeId(id),
        is_running: true,
        serves: false,
        doubts: Doubts::default(),
        members: (1..=3).map(member).collect(),
    }
}

pub fn serving_node(id: u64) -> NodeReport {
    NodeReport { serves: true, ..idle_node(id) }
}

pub fn survey_of_archives(archives: &[&Cluster]) -> Survey {
    let mut survey = Survey::default();
    for archive in archives {
        survey.add(archive.found_in(SourceKind::Archive));
    }
    survey
}

/// Returns the proposed plan, which must go on with the state of `expected`.
#[track_caller]
pub fn proposal(survey: &Survey, expected: &Cluster) -> Plan {
    let plan = plan_for(survey, expected);
    assert_eq!(survey.propose(|_| true), Some(plan.history));
    plan
}

#[track_caller]
pub fn plan_for(survey: &Survey, chosen: &Cluster) -> Plan {
    let is_chosen = |history: &History| history.view().digest() == chosen.view.digest();
    survey.plan(survey.histories.iter().position(is_chosen).unwrap())
}

pub fn listed_revocations(plan: &Plan) -> Vec<&str> {
    let revocations = plan.shortfalls.iter().flat_map(|shortfall| &shortfall.revocations);
    let of_access_keys = revocations.filter(|one| one.kind == "access key");
    of_access_keys.map(|one| one.name.as_str()).collect()
}
