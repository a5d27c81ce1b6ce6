//! The steps of a recovery that differ between a machine and the Helm chart.

use keystead_config::Config;

#[derive(Clone, Copy)]
pub enum Platform {
    Machine,
}

impl Platform {
    pub fn detect() -> Self {
        Self::Machine
    }

    /// Returns a clause that says how to choose a history.
    pub fn choose(self, history: &str) -> String {
        format!("repeat the command with `--choose {history}`")
    }

    pub fn stop_and_repeat(self, _config: &Config) -> String {
        "Stop this node, as with `systemctl stop keystead`, and repeat this command. Leave the other \
         members running, so that it can read their states."
            .to_owned()
    }

    pub fn start_node(self) -> String {
        "Start this node: `systemctl start keystead`, or `keystead server`.".to_owned()
    }

    pub fn recover_others(self, names: &str) -> String {
        format!("On {names}: stop the node, and run `keystead recover`.")
    }

    /// Returns the steps that bring the other members into a new incarnation.
    pub fn add_members(self, config: &Config) -> Vec<String> {
        let files = config.seals.files.iter().chain(&config.cluster.join_secret_file);
        let files = Vec::from_iter(files.map(|path| path.display().to_string()));
        let mut steps = Vec::new();
        if !files.is_empty() {
            steps.push(format!("Copy {} to each new machine.", files.join(" and ")));
        }
        steps.push(
            "Once this node serves, stop the nodes on all other machines. Then run `keystead recover` \
             on each, which prepares it to join. Their cluster.seeds must name this node."
                .to_owned(),
        );
        steps
    }
}
