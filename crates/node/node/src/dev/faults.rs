//! Parses and lists the faults that tests inject into a development node at `/_keystead/faults`.

use std::num::NonZeroU32;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use keystead_api::{ErrorCode, iam_operations, kms_operations, sts_operations};
use keystead_auth::json_service::describe_error;
use keystead_region::faults::{Fault, Faults};
use serde::{Deserialize, Serialize};
use serde_json::json;

const MAX_FAULTS: usize = 1000;
const MAX_DELAY_MS: u64 = 300_000;

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct FaultJson {
    operation: String,
    error: Option<String>,
    delay_ms: Option<u64>,
    times: Option<NonZeroU32>,
}

pub fn add(faults: &Faults, body: &[u8]) -> Result<()> {
    let body = &keystead_files::text::decode(body.to_vec())?;
    let FaultJson { operation: name, error, delay_ms, times } = serde_json::from_slice(body)
        .map_err(|error| anyhow::anyhow!(describe_error(&error)))
        .context(
            r#"expected JSON such as {"operation":"Decrypt","error":"ThrottlingException"}"#,
        )?;
    ensure!(error.is_some() || delay_ms.is_some(), "a fault needs error or delay_ms");
    ensure!(delay_ms <= Some(MAX_DELAY_MS), "delay_ms must be at most {MAX_DELAY_MS}");
    let fault = Fault {
        operation: parse_operation(&name)?,
        delay: Duration::from_millis(delay_ms.unwrap_or(0)),
        error: error.as_deref().map(parse_error_code).transpose()?,
        remaining_requests: times,
    };
    let mut list = faults.lock();
    ensure!(list.len() < MAX_FAULTS, "there are {MAX_FAULTS} faults; delete them first");
    list.push(fault);
    Ok(())
}

pub fn list_as_json(faults: &Faults) -> String {
    let written = |fault: &Fault| FaultJson {
        operation: fault.operation.unwrap_or("*").into(),
        error: fault.error.map(|code| code.as_str().into()),
        delay_ms: fault.delay.as_millis().try_into().ok(),
        times: fault.remaining_requests,
    };
    json!({ "faults": faults.lock().iter().map(written).collect::<Vec<_>>() }).to_string()
}

/// Parses an operation name. `*` means all operations and gives `None`. Unknown names are rejected,
/// so that a typo cannot make a test pass.
pub fn parse_operation(name: &str) -> Result<Option<&'static str>> {
    let all = kms_operations().iter().chain(iam_operations()).chain(sts_operations());
    let found = all.map(|operation| operation.name).find(|known| *known == name);
    ensure!(
        found.is_some() || name == "*",
        "{name:?} is no operation; use * or a name such as Decrypt"
    );
    Ok(found)
}

fn parse_error_code(name: &str) -> Result<ErrorCode> {
    let found = ErrorCode::ALL.iter().copied().find(|code| code.as_str() == name);
    found.with_context(|| format!("{name:?} is no error of KMS, such as ThrottlingException"))
}

#[cfg(test)]
mod tests;
