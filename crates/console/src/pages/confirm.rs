//! Shows a change with its command and its risk, and then makes it.

use std::sync::PoisonError;

use askama::Template;
use keystead_aws_client::json_string_field;
use keystead_crypto::random;
use keystead_review_api::{GetKeyDetails, KeyDetails};
use keystead_types::lower_hex;
use serde_json::json;

use super::key::usage_of;
use super::visit::{Answer, Notice, Outcome, Part, Visit};
use crate::change::{Change, read_new_key};
use crate::form::{Form, key_link};
use crate::problem::Problem;
use crate::text::{Name, Time};
use crate::usage::Usage;

#[derive(Template)]
#[template(path = "confirm.html")]
struct Confirmation<'a> {
    change: &'a Change,
    form: &'a Form,
    back: String,
    /// Set if the change stops the use of the key.
    usage: Option<Part<Usage>>,
    last_use: Option<u64>,
}

impl Confirmation<'_> {
    /// Returns the policy that the console wrote for key users.
    fn generated_policy(&self) -> Option<&str> {
        self.form.given("users").and(self.change.input["Policy"].as_str())
    }
}

/// Returns the id of a new confirmation.
pub(super) fn new_id() -> anyhow::Result<String> {
    Ok(lower_hex(&random::bytes::<8>()?))
}

pub(super) async fn ask(visit: &Visit<'_>) -> Outcome {
    let (change, key) = read_change(visit).await?;
    // The address has the confirmation's id, so the browser's Back button gets no new one.
    if visit.form.get("once").is_empty() {
        return Ok(Answer::Redirect(visit.form.link_with("change", "once", &new_id()?)));
    }
    let usage = match &key {
        Some(key) if change.stops_use => Some(usage_of(visit, key).await),
        _ => None,
    };
    let back = key.as_ref().map_or("keys".to_owned(), |key| key_link(&key.summary.arn));
    let last_use = key.and_then(|key| key.summary.last_use?.time);
    visit.show(
        &change.title,
        &Confirmation { change: &change, form: &visit.form, back, usage, last_use },
    )
}

pub(super) async fn make(visit: &Visit<'_>) -> Outcome {
    let (once, confirmed) = (visit.form.trimmed("once"), &visit.site.confirmed);
    if !once.is_empty() && !confirmed.lock().unwrap_or_else(PoisonError::into_inner).insert(once) {
        let advice = "It was not sent again. Look whether the change took effect.";
        return Err(Problem { title: "This was confirmed before", advice, ..Problem::invalid("") });
    }
    let (Change { title, operation, input, command, .. }, key) = read_change(visit).await?;
    let answer = visit.backend.kms(operation, &input, None).await?;
    let mut notice = Notice { text: format!("Done: {title}."), command };
    if let Some(key) = key {
        return Ok(visit.finish(notice, key_link(&key.summary.arn)));
    }
    let arn = json_string_field(&answer["KeyMetadata"], "Arn");
    if let Some(alias) = read_new_key(&visit.form)?.alias_name()
        && let Err(error) = visit
            .backend
            .kms("CreateAlias", &json!({ "AliasName": alias, "TargetKeyId": arn }), None)
            .await
    {
        notice.text = format!("The key {arn} was created, but not its alias: {error:#}");
    }
    Ok(visit.finish(notice, key_link(arn)))
}

/// Returns the change, and its key unless it creates one.
async fn read_change(visit: &Visit<'_>) -> Result<(Change, Option<KeyDetails>), Problem> {
    if visit.form.get("action") != "create" {
        let key = visit.key().await?;
        return Ok((Change::of_key(&visit.form, &key.summary)?, Some(key)));
    }
    let key = read_new_key(&visit.form)?;
    let change = Change::new_key(&key, &visit.caller.account)?;
    if let Some(alias) = key.alias_name()
        && visit.backend.review(&GetKeyDetails { key_id: alias.clone() }).await?.key.is_some()
    {
        return Err(Problem::invalid(format!("Another key has {alias}.")));
    }
    key.rehearse(visit.backend, &change.input).await.map_err(anyhow::Error::from)?;
    Ok((change, None))
}
