//! `[[client_ca]]`: the CAs that issue gRPC client certificates, and the accounts each may serve.

use anyhow::{Context, Result, bail};
use keystead_net::client_certificate::ClientCaConfig;
use keystead_net::workloads::WorkloadMapping;
use keystead_types::{AccountId, IamArn};
use toml::{Table, Value};

use super::read::{SettingsReader, expand_home_unless_present, parse_string_list};

pub fn read_client_cas(read: &SettingsReader) -> Result<Vec<ClientCaConfig>> {
    read.tables("client_ca").map(parse_client_ca).collect()
}

fn parse_client_ca(table: &Table) -> Result<ClientCaConfig> {
    let file = table.get("file").and_then(Value::as_str);
    let file = expand_home_unless_present(file.context("client_ca.file is missing")?)?;
    let accounts = table.get("accounts").context("client_ca.accounts is missing")?;
    let accounts = parse_string_list(accounts, "client_ca.accounts")?;
    let accounts = accounts
        .iter()
        .map(|account| account.parse().with_context(|| format!("client_ca.accounts: {account:?}")));
    let accounts = accounts.collect::<Result<Vec<_>>>()?;
    let workloads = table.get("spiffe").map_or_else(
        || Ok(Vec::new()),
        |list| parse_workloads(list, &accounts).context("client_ca.spiffe"),
    )?;
    Ok(ClientCaConfig { file, accounts, workloads })
}

/// Reads a list of `{ id = "spiffe://…", role = "arn:…" }`. Roles must belong to `accounts`.
fn parse_workloads(list: &Value, accounts: &[AccountId]) -> Result<Vec<WorkloadMapping>> {
    let wrong = "it is a list of { id = \"spiffe://…\", role = \"arn:…\" }";
    let workload = |item: &Value| {
        let item = item.as_table().filter(|item| item.len() == 2).context(wrong)?;
        let text = |name| item.get(name).and_then(Value::as_str).context(wrong);
        let (id, role) = (text("id")?, text("role")?);
        let arn: Option<IamArn> = role.parse().ok();
        let arn = arn.filter(|arn| arn.role_name().is_some());
        let arn = arn.with_context(|| format!("{role:?} is not the ARN of a role"))?;
        if !accounts.contains(&arn.account) {
            bail!("{role} belongs to an account that is not in client_ca.accounts");
        }
        Ok(WorkloadMapping::new(id, arn)?)
    };
    list.as_array().context(wrong)?.iter().map(workload).collect()
}
