//! The addresses from which a machine may unlock. They are a tag of its current exchange key.

use std::net::IpAddr;

use anyhow::{Result, ensure};
use clap::Args;
use keystead_api::kms::UntagResourceRequest;
use keystead_aws_client::Client;
use keystead_cluster_client::Kms;
use keystead_gateways::tang::jose::Role;
use keystead_terminal::output::print_json_result;
use keystead_terminal::prompt::tell_at_terminal;
use keystead_types::IpNetwork;
use keystead_types::tang::{ADDRESSES_TAG, MachineName};
use serde_json::json;

use super::keys::{self, Key};

const MAX_TAG_VALUE_LEN: usize = 256;

#[derive(Args)]
pub(super) struct Addresses {
    /// Address or range, such as 10.0.8.0/24, from which the machine may unlock. Repeatable.
    #[arg(long = "network", alias = "from", value_delimiter = ',', value_parser = parse_range, value_name = "RANGE")]
    ranges: Vec<IpNetwork>,
}

impl Addresses {
    /// Returns the value of the tag, or `None` if there is no limit.
    pub fn tag_value(&self) -> Result<Option<String>> {
        let value = self.ranges.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
        ensure!(
            value.len() <= MAX_TAG_VALUE_LEN,
            "--network: the ranges need {} characters, and a tag has {MAX_TAG_VALUE_LEN}",
            value.len()
        );
        Ok(Some(value).filter(|value| !value.is_empty()))
    }
}

pub(super) async fn replace(client: &Client, name: &MachineName, new: &Addresses) -> Result<()> {
    let value = new.tag_value()?;
    let key = Key::current(client, name, Role::Exchange).await?;
    set(client, &key.id, value.as_deref()).await?;
    let now = Key::current(client, name, Role::Exchange).await?;
    ensure!(now.id == key.id, "{name} has got a new key meanwhile; repeat this command");
    let networks = Vec::from_iter(new.ranges.iter().map(ToString::to_string));
    let sources = if networks.is_empty() { "any address".to_owned() } else { networks.join(", ") };
    tell_at_terminal(&format!("{name} may unlock from {sources}."));
    print_json_result(&json!({ "Name": name.as_str(), "KeyId": key.id, "Networks": networks }))
}

pub(super) async fn set(client: &Client, key_id: &str, value: Option<&str>) -> Result<()> {
    if let Some(value) = value {
        return keys::set_tag(client, key_id, ADDRESSES_TAG, value).await;
    }
    let request = UntagResourceRequest {
        key_id: Some(key_id.to_owned()),
        tag_keys: vec![ADDRESSES_TAG.to_owned()],
    };
    client.send_change(&request).await.map(drop)
}

fn parse_range(text: &str) -> Result<IpNetwork> {
    let range: IpNetwork = text.trim().parse()?;
    let is_mapped = matches!(range.bounds().0, IpAddr::V6(it) if it.to_ipv4_mapped().is_some());
    ensure!(!is_mapped, "write an IPv4 address without ::ffff:");
    Ok(range)
}
