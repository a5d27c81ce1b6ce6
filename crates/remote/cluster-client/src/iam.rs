//! Reads the lists of IAM.

use anyhow::{Context, Result};
use keystead_aws_client::Client;
use serde_json::Value;

use crate::pager;

pub trait IamLists {
    /// Returns the items of the list `member`, from all pages.
    fn list_iam(
        &self,
        action: &str,
        fields: &[(&str, &str)],
        member: &str,
    ) -> impl Future<Output = Result<Vec<Value>>> + Send;
}

impl IamLists for Client {
    async fn list_iam(
        &self,
        action: &str,
        fields: &[(&str, &str)],
        member: &str,
    ) -> Result<Vec<Value>> {
        pager::all(action, |marker| async move {
            let mut fields = fields.to_vec();
            fields.extend(marker.as_deref().map(|marker| ("Marker", marker)));
            let page = self.call_iam(action, &fields).await?;
            let items = page[member].as_array().cloned().unwrap_or_default();
            if page["IsTruncated"] != "true" {
                return Ok((items, None));
            }
            let next = page["Marker"].as_str().filter(|marker| !marker.is_empty());
            Ok((items, Some(next.context("a truncated list has no marker")?.to_owned())))
        })
        .await
    }
}
