//! Asks the running members for their states: the seeds, and every member that any state names.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use keystead_config::Config;
use keystead_lifecycle::backup::Backup;
use keystead_lifecycle::cluster::{MemberState, StateAnswer, ask_for_state};
use keystead_lifecycle::recovery::RecoverySource;
use keystead_node::remembered_seeds::all_seeds;
use keystead_node::setup::read_join_credential;
use keystead_recovery::{NodeReport, Problem, RootKeys, SourceKind, Survey, Unread};
use tokio::net::{TcpStream, ToSocketAddrs};

use super::root_keys::KnownRootKeys;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

pub struct Members<'a> {
    config: &'a Config,
    /// By address.
    answers: BTreeMap<String, Answer>,
}

enum Answer {
    /// The node has given its state, or has none.
    Complete,
    /// The member accepted neither the join secret nor any of so many root keys.
    Refused {
        root_keys: usize,
    },
    Failed(Problem),
}

impl<'a> Members<'a> {
    pub fn new(config: &'a Config) -> Self {
        Self { config, answers: BTreeMap::new() }
    }

    pub async fn ask(&mut self, survey: &mut Survey, root_keys: &mut KnownRootKeys<'_>) {
        // A new machine may lack the join secret. A member that refuses is then named.
        let path = self.config.cluster.join_secret_file.as_deref();
        let credential = path.and_then(|path| read_join_credential(path).ok());
        let secret = credential.map(|one| one.secret).filter(|secret| !secret.is_token());
        loop {
            let keyrings = root_keys.keyrings();
            let mut addresses = self.addresses(survey);
            addresses.retain(|address| match self.answers.get(address) {
                Some(Answer::Refused { root_keys }) => *root_keys < keyrings.len(),
                answer => answer.is_none(),
            });
            if addresses.is_empty() {
                return;
            }
            let asked = addresses.iter().map(|one| ask_for_state(one, secret.as_ref(), &keyrings));
            let answers = join_all(asked).await;
            let mut silent_ports = BTreeSet::new();
            for (address, _) in addresses.iter().zip(&answers).filter(|(_, answer)| answer.is_err())
            {
                if self.own_address().as_ref() != Some(address) && is_listening(address).await {
                    silent_ports.insert(address);
                }
            }
            for (address, answer) in addresses.iter().zip(answers) {
                let answer = match answer {
                    Ok(StateAnswer::NewNode) => Answer::Complete,
                    Ok(StateAnswer::Member(member)) => self.add(survey, member, root_keys),
                    Ok(StateAnswer::Refused) => Answer::Refused { root_keys: keyrings.len() },
                    Ok(StateAnswer::EarlierRelease) => {
                        Answer::Failed(Problem::Withheld("its version is before 0.5.0".to_owned()))
                    }
                    // A sealed node has opened its port, but answers nothing there.
                    Err(error) if silent_ports.contains(address) => {
                        Answer::Failed(Problem::Withheld(format!(
                            "{error}. If it is sealed, run `keystead unseal` there"
                        )))
                    }
                    Err(error) => Answer::Failed(Problem::NoAnswer(error.to_string())),
                };
                self.answers.insert(address.clone(), answer);
            }
        }
    }

    /// Names the members that were not read in the survey, and returns their addresses.
    pub fn finish(&mut self, survey: &mut Survey) -> BTreeSet<String> {
        let mut unheard = self.addresses(survey);
        let own_address = self.own_address();
        for (address, answer) in std::mem::take(&mut self.answers) {
            let problem = match answer {
                Answer::Complete => {
                    unheard.remove(&address);
                    continue;
                }
                Answer::Refused { .. } => Problem::Withheld(
                    "this machine has neither its join secret nor its root key".to_owned(),
                ),
                Answer::Failed(problem) => problem,
            };
            let is_own = own_address.as_ref() == Some(&address);
            if !(is_own && matches!(problem, Problem::NoAnswer(_))) {
                survey.unread.push(Unread::new(
                    SourceKind::Member,
                    format!("at {address}"),
                    problem,
                ));
            }
        }
        unheard
    }

    fn own_address(&self) -> Option<String> {
        let listening = self.config.member_addr.map(|address| address.to_string());
        self.config.cluster.advertise.clone().or(listening)
    }

    fn addresses(&self, survey: &Survey) -> BTreeSet<String> {
        let mut found = BTreeSet::from_iter(self.config.cluster.seeds.iter().cloned());
        // A damaged database names no members, and the seeds may have been replaced since.
        if survey.local_node().is_none() {
            found.extend(all_seeds(self.config));
        }
        // A node that serves knows its members, but its backup does not name them.
        if survey.local_node().is_some_and(|node| node.serves) {
            found.extend(self.own_address());
        }
        for (_, node) in survey.nodes() {
            let others = node.members.iter().filter(|member| member.id != node.id);
            found.extend(others.map(|member| member.address.clone()));
        }
        found.remove("");
        found
    }

    fn add(
        &self,
        survey: &mut Survey,
        member: MemberState,
        root_keys: &mut KnownRootKeys<'_>,
    ) -> Answer {
        let MemberState { name, node: id, serves, doubts, members, backup, .. } = member;
        // A node may have several addresses. But if this one is stopped, its id answers from a copy.
        let sources = survey.histories.iter_mut().flat_map(|history| &mut history.sources);
        let mut nodes = sources.filter_map(|source| source.node.as_mut());
        if let Some(known) = nodes.find(|known| known.id == id && known.is_running) {
            known.members = members;
            return Answer::Complete;
        }
        match open_state(&backup, false, root_keys) {
            Ok(state) if state.view().region() != Some(&self.config.region) => {
                Answer::Failed(Problem::Unusable("it is of another Region".to_owned()))
            }
            Ok(state) => {
                let node = NodeReport { id, is_running: true, serves, doubts, members };
                survey.add_node(SourceKind::Member, &name, state, node);
                Answer::Complete
            }
            Err(problem) => Answer::Failed(problem),
        }
    }
}

pub async fn is_listening(address: impl ToSocketAddrs) -> bool {
    let connecting = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address));
    matches!(connecting.await, Ok(Ok(_)))
}

/// Decrypts the state that a running node has sent.
pub fn open_state(
    backup: &[u8],
    is_needed: bool,
    root_keys: &mut KnownRootKeys<'_>,
) -> Result<RecoverySource, Problem> {
    let backup = Backup::open(backup).map_err(|error| Problem::Withheld(error.to_string()))?;
    let keyring =
        root_keys.open(&backup.info().wrapped_root_keys, backup.info().cluster, is_needed);
    let keyring = keyring.map_err(Problem::Locked)?;
    let (info, view) =
        backup.decrypt_with(&keyring).map_err(|error| Problem::Withheld(error.to_string()))?;
    Ok(RecoverySource::from_member(view, info.term, &keyring))
}
