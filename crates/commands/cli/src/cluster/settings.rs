//! `keystead cluster settings`, `adopt-settings` and `accept-settings`.

use anyhow::{Context, Result};
use keystead_admin::AdminSocket;
use keystead_admin_api::client::{AdminClient, IntoMessage};
use keystead_admin_api::proto::{SetupRequest, SetupResponse};
use keystead_config::Config;
use keystead_install::ConfigArguments;
use keystead_install::install::{adopt_settings, print_setup};
use keystead_state_machine::proto::SetupRecord;
use keystead_terminal::output::{OutputFormat, print_escaped, print_json_result, print_object};
use keystead_types::NodeId;
use prost::Message;
use serde_json::json;

use crate::arguments::{NodeArguments, ShowNodeArguments};

pub async fn show(arguments: &ShowNodeArguments) -> Result<()> {
    let record = fetch(arguments.node.connect().await?).await?;
    if arguments.output == OutputFormat::Table {
        print_setup(&record)?;
        return print_differences(&record);
    }
    let machines = record.machines.iter().map(|machine| {
        json!({
            "Node": NodeId(machine.node_id).to_string(),
            "Name": machine.name,
            "Address": machine.address,
            "Settings": machine.settings,
            "Differences": record.differences(&machine.settings),
            "Accepted": machine.accepted,
        })
    });
    print_object(true, &json!({"Settings": record.settings, "Machines": Vec::from_iter(machines)}))
}

pub async fn adopt(arguments: &ConfigArguments) -> Result<()> {
    arguments.refuse_other_default()?;
    let socket = Config::load(arguments.path())?.data_dir.join(AdminSocket::FILE_NAME);
    let record = fetch(AdminClient::connect_local(&socket).await?).await?;
    let adopted = adopt_settings(arguments.path(), &record)?;
    let needs_restart = !adopted.is_empty();
    print_escaped(if needs_restart {
        "Restart this node, and only one node at a time."
    } else {
        "There is nothing to adopt, and nothing was changed."
    })?;
    print_json_result(&json!({ "Adopted": adopted, "NeedsRestart": needs_restart }))
}

pub async fn accept(node: &NodeArguments) -> Result<()> {
    let mut client = node.connect().await?;
    let before = client.api().accept_settings(SetupRequest::default()).await.into_message()?;
    let record = decode(&before)?;
    print_differences(&record)?;
    print_escaped("The members' present settings are accepted.")?;
    let machines = record.machines.iter().map(|machine| {
        json!({
            "Node": NodeId(machine.node_id).to_string(),
            "Name": machine.name,
            "Accepted": record.differences(&machine.settings),
        })
    });
    print_json_result(&json!({ "Machines": Vec::from_iter(machines) }))
}

async fn fetch(mut client: AdminClient) -> Result<SetupRecord> {
    let response = client.api().show_setup(SetupRequest::default()).await.into_message()?;
    decode(&response)
}

fn decode(response: &SetupResponse) -> Result<SetupRecord> {
    SetupRecord::decode(response.record.as_slice()).context("read the cluster's settings")
}

fn print_differences(record: &SetupRecord) -> Result<()> {
    for machine in &record.machines {
        for name in record.differences(&machine.settings) {
            let difference = record.describe_difference(&name, &machine.settings);
            let note = if machine.accepted.contains(&name) { " This is accepted." } else { "" };
            print_escaped(&format!("{}: {difference}.{note}", machine.name))?;
        }
    }
    Ok(())
}
