//! Calls the operations for stored keys and for the certificates of KMIP clients.

use anyhow::Result;
use keystead_aws_client::{Client, error_code};
use keystead_types::JsonOperation;
use serde_json::Value;

use crate::backend::Backend;
use crate::kms::Kms;

pub async fn change<C: JsonOperation<Output = Value>>(client: &Client, input: &C) -> Result<Value> {
    let target = C::DECLARATION.target();
    let service = C::DECLARATION.service.signing_name;
    match client.call_service(service, &target, &serde_json::to_value(input)?).await {
        Err(error) if error_code(&error) == Some("UnknownOperationException") => {
            Err(error.context("this needs a node of a later release of Keystead"))
        }
        answer => answer,
    }
}

pub async fn list<O: JsonOperation>(client: &Client, input: &O) -> Result<O::Output> {
    Backend::of_client(client).review(input).await
}

/// Returns the ARN of a key that is named by its id, its ARN or an alias.
pub async fn key_arn(client: &Client, key: &str) -> Result<String> {
    Ok(client.describe_key(key).await?.arn().to_owned())
}
