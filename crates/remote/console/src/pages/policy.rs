//! The editor of a key policy. It saves only the text that it has previewed.

use askama::Template;
use keystead_api::kms::PutKeyPolicyRequest;
use keystead_aws_client::{error_code, may_be_done};
use keystead_cluster_client::Kms;
use keystead_cluster_client::policy_edit::{readable, with_allowance};
use keystead_cluster_client::preview::{PAGES_IN_CONSOLE, Preview};
use keystead_cluster_client::words::{Actions, Name, command};
use keystead_crypto::digest::sha256;
use keystead_policy::action;
use keystead_review_api::{KeyDetails, KeyPolicy, action};
use keystead_types::lower_hex;

use super::visit::{Allowed, Notice, Outcome, Tone, Visit};
use crate::form::key_link;
use crate::problem::Problem;
use crate::text::{KeyName, Kind, Time};

/// How many lines before and after a mistake are shown.
const CONTEXT_LINES: usize = 2;

#[derive(Template)]
#[template(path = "policy.html")]
struct Editor<'a> {
    key: &'a KeyDetails,
    current: &'a KeyPolicy,
    text: String,
    /// The version of the policy on which the text is based.
    version: &'a str,
    /// Whether the user has asked what the text would change.
    is_submitted: bool,
    /// Whether the user wanted to save another text than the previewed one.
    is_edited: bool,
    preview: Option<Preview>,
    /// Why the cluster refused the text.
    refusal: Option<String>,
}

impl<'a> Editor<'a> {
    fn new(key: &'a KeyDetails) -> Result<Self, Problem> {
        let current = key
            .policy
            .as_ref()
            .ok_or_else(|| Problem::lacks("read this policy", "kms:GetKeyPolicy"))?;
        Ok(Self {
            key,
            current,
            text: readable(&current.text),
            version: &current.version,
            is_submitted: false,
            is_edited: false,
            preview: None,
            refusal: None,
        })
    }

    fn is_outdated(&self) -> bool {
        self.version != self.current.version
    }

    fn can_save(&self) -> bool {
        let is_sound = self
            .preview
            .as_ref()
            .is_none_or(|preview| preview.mistake.is_none() && !preview.locks_out);
        is_sound
            && !self.is_outdated()
            && self.refusal.is_none()
            && self.key.allows(action!("kms:PutKeyPolicy"))
    }

    /// Ignores the kind of line ends, which browsers change.
    fn digest(&self) -> String {
        lower_hex(&sha256(self.text.replace("\r\n", "\n").as_bytes()))
    }

    fn command(&self) -> String {
        command(&["keystead", "key", "put-policy", &self.key.summary.arn, "policy.json"])
    }

    /// Returns the lines around a mistake, with their numbers.
    fn excerpt(&self, line: &usize) -> Vec<(usize, &str)> {
        (1..)
            .zip(self.text.lines())
            .filter(|(number, _): &(usize, _)| number.abs_diff(*line) <= CONTEXT_LINES)
            .collect()
    }

    async fn show_preview(mut self, visit: &Visit<'_>) -> Outcome {
        self.is_submitted = true;
        if self.key.allows(action::PREVIEW_KEY_POLICY) && !self.is_outdated() {
            self.preview = Some(
                Preview::of_policy(
                    visit.backend,
                    &visit.caller,
                    &self.key.summary.arn,
                    &self.text,
                    PAGES_IN_CONSOLE,
                )
                .await?,
            );
        }
        self.show(visit)
    }

    fn show(&self, visit: &Visit<'_>) -> Outcome {
        visit.show(&format!("Policy of {}", self.key.summary.name()), self)
    }
}

pub(super) async fn edit(visit: &Visit<'_>) -> Outcome {
    let key = visit.key().await?;
    let editor = Editor::new(&key)?;
    let (principal, action) = (visit.form.get("allow"), visit.form.get("action"));
    let required = visit.form.pairs("if").map_err(Problem::invalid)?;
    match with_allowance(&editor.text, principal, action, &required)
        .filter(|_| !principal.is_empty())
    {
        Some(text) => Editor { text, ..editor }.show_preview(visit).await,
        None => editor.show(visit),
    }
}

pub(super) async fn submit(visit: &Visit<'_>) -> Outcome {
    let (form, key) = (&visit.form, visit.key().await?);
    let mut editor = Editor { text: form.get("policy").to_owned(), ..Editor::new(&key)? };
    if form.get("step") != "overwrite" {
        editor.version = form.get("version");
    }
    editor.is_edited = form.get("step") == "save" && form.get("previewed") != editor.digest();
    if form.get("step") != "save" || editor.is_edited || editor.is_outdated() {
        return editor.show_preview(visit).await;
    }
    let request = PutKeyPolicyRequest {
        key_id: Some(key.summary.arn.clone()),
        policy_name: Some("default".into()),
        policy: Some(editor.text.clone()),
        ..Default::default()
    };
    match visit.backend.if_policy(editor.version).send(&request).await {
        Ok(_) => {
            let notice = Notice {
                tone: Tone::Good,
                text: format!("Done: {} has the new policy.", key.summary.name()),
                command: editor.command(),
            };
            Ok(visit.finish(notice, key_link(&key.summary.arn)))
        }
        // The editor keeps the user's text, whatever went wrong.
        Err(error) => {
            let doubt = if error_code(&error).is_some() && !may_be_done(&error) {
                ""
            } else {
                ". It may have been saved all the same."
            };
            Editor { refusal: Some(format!("{error:#}{doubt}")), is_submitted: true, ..editor }
                .show(visit)
        }
    }
}
