//! Asks the other machines of a configuration whether their cluster exists.

use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use futures::future::join_all;
use keystead_config::ClusterConfig;
use keystead_raft::peer::join::{self, EarlierCluster, Greeting, JoinRequestError, JoinSecret};

/// A node that has just started looks for an earlier cluster for up to ten seconds.
const START_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub struct Answer {
    pub address: String,
    pub greeting: Result<Greeting, JoinRequestError>,
}

impl Answer {
    pub fn is_member(&self) -> bool {
        self.greeting.as_ref().is_ok_and(|greeting| greeting.is_member)
    }

    fn may_be_starting(&self) -> bool {
        match &self.greeting {
            Ok(greeting) => greeting.earlier_cluster == EarlierCluster::Searching,
            Err(error) => matches!(error, JoinRequestError::NoAnswer(_)),
        }
    }
}

pub async fn ask(cluster: &ClusterConfig, secret: &JoinSecret) -> Vec<Answer> {
    let others = cluster.seeds.iter().filter(|seed| Some(*seed) != cluster.advertise.as_ref());
    let questions = others.map(|address| async move {
        Answer { address: address.clone(), greeting: join::greet(address, secret).await }
    });
    join_all(questions).await
}

/// Like [`ask`], but gives nodes that have just been installed the time to start.
pub async fn ask_patiently(cluster: &ClusterConfig, secret: &JoinSecret) -> Vec<Answer> {
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        let answers = ask(cluster, secret).await;
        let is_final =
            answers.iter().any(Answer::is_member) || !answers.iter().any(Answer::may_be_starting);
        if is_final || Instant::now() >= deadline {
            return answers;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// A cluster may be created only if every other machine says that it has none. A silent machine
/// could be a member that is down or cut off.
pub fn ensure_all_are_new(answers: &[Answer]) -> Result<()> {
    if let Some(member) = answers.iter().find(|answer| answer.is_member()) {
        bail!(
            "the cluster exists already, and {} is a member. Repeat this command without --create, \
             and this machine joins it",
            member.address
        );
    }
    for Answer { address, greeting } in answers {
        match greeting.as_ref().map(|greeting| &greeting.earlier_cluster) {
            Ok(EarlierCluster::NotFound) => {}
            Ok(EarlierCluster::Found(found)) => bail!(
                "{address} has found {found}, left by an earlier cluster. To get its keys back, use \
                 --restore in place of --create. A new cluster needs empty directories, and its own \
                 prefix in the bucket"
            ),
            Ok(EarlierCluster::Searching) => bail!("{address} is still starting; try again"),
            Err(JoinRequestError::SecretMismatch) => {
                bail!("{address} belongs to another cluster, or has a folder from another kit")
            }
            Err(error) => bail!(
                "{address} does not answer ({error}). A cluster is created only when all other \
                 machines wait for it: install their folders first, and check that this port is open"
            ),
        }
    }
    Ok(())
}
