//! The steps of a recovery on machines whose nodes the operator starts and stops.

use keystead_config::Config;
use keystead_install::packaged_service;

pub fn stop_and_repeat() -> String {
    "Stop this node, as with `systemctl stop keystead`, and repeat this command. Leave the other \
     members running, so that it can read their states."
        .to_owned()
}

pub fn start_node(config: &Config) -> String {
    let unseal = if config.seals.is_empty() { " Then run `keystead unseal`." } else { "" };
    format!("Start this node: `systemctl start keystead`, or `keystead server`.{unseal}")
}

pub fn recover_others(names: &str) -> String {
    format!("On {names}: stop the node, and run `keystead recover`.")
}

/// Returns the steps that bring the other members into a new incarnation.
pub fn add_members(config: &Config) -> Vec<String> {
    let files = config.seals.files.iter().chain(&config.cluster.join_secret_file);
    let files = Vec::from_iter(files.map(|path| path.display().to_string()));
    let mut steps = Vec::new();
    if packaged_service::is_installed() {
        steps.push("On each new machine, run `sudo keystead cluster install FOLDER`.".to_owned());
    } else if !files.is_empty() {
        steps.push(format!("Copy {} to each new machine.", files.join(" and ")));
    }
    steps.push(
        "Once this node serves, stop the nodes on all other machines that have not joined it. Then \
         run `keystead recover` on each, which prepares it to join. They need this version of Keystead, \
         and their cluster.seeds must name this node."
            .to_owned(),
    );
    steps
}
