//! Reads a KV 2 mount of Vault or OpenBao. This file has the only calls to it, and they change nothing.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use http::Uri;
use keystead_api::ExactJson;
use keystead_terminal::output::escape_controls;
use keystead_terminal::prompt;
use keystead_types::kv_limits::{MAX_VERSIONS, check_path};
use serde_json::Value;
use zeroize::Zeroizing;

use crate::vault_api::{Api, Reply};
use crate::vault_list::List;
use crate::{vault_access, vault_list};

/// The members of a path's metadata that Keystead derives from the versions.
const KEPT_OF_PATH: [&str; 5] =
    ["versions", "current_version", "oldest_version", "created_time", "updated_time"];
const KEPT_OF_VERSION: [&str; 3] = ["created_time", "deletion_time", "destroyed"];

pub(super) struct Source {
    api: Api,
}

pub(super) struct PathMetadata {
    pub versions: BTreeMap<u32, VersionMetadata>,
    /// The names of the members that have a value, and no counterpart in Keystead.
    pub lost: BTreeSet<String>,
}

pub(super) struct VersionMetadata {
    pub created_time: String,
    /// It is empty, or may lie in the future.
    pub deletion_time: String,
    pub is_destroyed: bool,
}

impl VersionMetadata {
    fn read(described: &Value) -> Result<Self> {
        let text = |name: &str| described[name].as_str().map(str::to_owned);
        Ok(Self {
            created_time: text("created_time").context("a version lacks created_time")?,
            deletion_time: text("deletion_time").unwrap_or_default(),
            is_destroyed: described["destroyed"] == true,
        })
    }
}

impl Source {
    pub fn new(address: &Uri, mount: &str) -> Result<Self> {
        Ok(Self { api: vault_access::old_service(address, mount)?.0 })
    }

    pub fn what_to_allow(&self) -> String {
        let mount = &self.api.mount;
        format!(
            "the token needs `read` on {mount}/config and {mount}/data/*, and `read` and `list` on {mount}/metadata/*"
        )
    }

    /// Returns the names of the mount's settings that differ from Vault's defaults.
    pub async fn settings(&self) -> Result<BTreeSet<String>> {
        let config = self.read("config").await?.filter(|reply| reply.data["max_versions"].is_u64());
        Ok(members_beyond(&config.context("it is no mount of KV version 2")?.data, &[]))
    }

    /// Returns the paths in a folder, which is empty or ends with a slash. Inner folders end with one too.
    pub async fn list(&self, folder: &str) -> Result<Vec<String>> {
        if let Some(path) = folder.strip_suffix('/') {
            check_path(path).map_err(anyhow::Error::msg)?;
        }
        let route = format!("metadata/{folder}");
        let List { names, warnings } = vault_list::read(&self.api, &route).await?;
        pass_on(&format!("{route}?list=true"), &warnings);
        ensure!(names.iter().all(|name| !name.is_empty()), "the list has an empty name");
        Ok(names.iter().map(|name| format!("{folder}{name}")).collect())
    }

    pub async fn metadata(&self, path: &str) -> Result<PathMetadata> {
        check_path(path).map_err(anyhow::Error::msg)?;
        let data =
            self.read(&format!("metadata/{path}")).await?.context("there is no such path")?.data;
        let (mut versions, mut lost) = (BTreeMap::new(), members_beyond(&data, &KEPT_OF_PATH));
        for (number, described) in data["versions"].as_object().into_iter().flatten() {
            let number: u32 = number.parse().context("read the number of a version")?;
            versions.insert(number, VersionMetadata::read(described)?);
            lost.extend(members_beyond(described, &KEPT_OF_VERSION));
        }
        let highest = versions.keys().next_back().copied().unwrap_or(0);
        ensure!(data["current_version"] == highest, "its current version is not its highest");
        ensure!(versions.len() <= MAX_VERSIONS, "it has over {MAX_VERSIONS} versions");
        Ok(PathMetadata { versions, lost })
    }

    /// Returns the present state of a version, and the JSON of its data unless that is withheld.
    pub async fn version(
        &self,
        path: &str,
        number: u32,
    ) -> Result<(VersionMetadata, Option<Zeroizing<String>>)> {
        let reply = self.read(&format!("data/{path}?version={number}")).await?;
        let reply = reply.context("the old service no longer has it")?;
        let described = &reply.data["metadata"];
        ensure!(described["version"] == number, "the old service has sent another version");
        let data = ExactJson::parse(&reply.body)
            .and_then(|body| body.into_object_at("data")?.into_object_at("data"));
        Ok((VersionMetadata::read(described)?, data.map(|data| Zeroizing::new(data.to_text()))))
    }

    async fn read(&self, route: &str) -> Result<Option<Reply>> {
        let reply = self.api.read_whole(route).await?;
        if let Some(reply) = &reply {
            pass_on(route, &reply.warnings);
        }
        Ok(reply)
    }
}

fn pass_on(route: &str, warnings: &[String]) {
    for warning in warnings {
        prompt::warn([escape_controls(&format!("the old service says of {route}: {warning}"))]);
    }
}

/// Returns the names of the members that are set, except those that are `kept`.
fn members_beyond(object: &Value, kept: &[&str]) -> BTreeSet<String> {
    let is_set = |value: &Value| match value {
        Value::Null => false,
        Value::Bool(flag) => *flag,
        Value::Number(number) => number.as_u64() != Some(0),
        Value::String(text) => !matches!(text.as_str(), "" | "0s"),
        Value::Array(items) => !items.is_empty(),
        Value::Object(members) => !members.is_empty(),
    };
    let members = object.as_object().into_iter().flatten();
    let lost = members.filter(|(name, value)| is_set(value) && !kept.contains(&name.as_str()));
    lost.map(|(name, _)| name.clone()).collect()
}
