//! Why a principal may or may not perform an action on a key, and how to change that.

use askama::Template;
use keystead_aws_client::error_code;
use keystead_cluster_client::words::Name;
use keystead_review_api::{ExplainAccess, Explanation, KeyDetails, ListPrincipals, action};

use super::visit::{Allowed, Outcome, Part, Visit};
use crate::form::{Form, key_link, link};
use crate::problem::Problem;
use crate::text::KeyName;

const USUAL_ACTIONS: [&str; 8] = [
    "kms:Decrypt",
    "kms:Encrypt",
    "kms:GenerateDataKey",
    "kms:Sign",
    "kms:Verify",
    "kms:DescribeKey",
    "kms:CreateGrant",
    "kms:PutKeyPolicy",
];

#[derive(Template)]
#[template(path = "explain.html")]
struct ExplainPage<'a> {
    key: &'a KeyDetails,
    form: &'a Form,
    principal: String,
    action: String,
    known_principals: Vec<String>,
    explanation: Option<Part<Explanation>>,
}

impl ExplainPage<'_> {
    /// The lines of the question that are about the encryption context.
    fn encryption_context(&self) -> String {
        Vec::from_iter(
            self.form
                .get("context")
                .lines()
                .filter(|line| line.starts_with("kms:EncryptionContext:")),
        )
        .join(
            "
",
        )
    }

    /// A link to the editor with a statement that allows the action under these conditions.
    fn remedy_link(&self, conditions: &str) -> String {
        link(
            "policy",
            &[
                ("id", &self.key.summary.arn),
                ("allow", &self.principal),
                ("action", &self.action),
                ("if", conditions),
            ],
        )
    }

    /// Whether the answer rests on values of a request that the question does not give.
    fn is_open(&self, explanation: &Explanation) -> bool {
        !explanation.conditions.is_empty() && self.form.get("context").trim().is_empty()
    }
}

pub(super) async fn show(visit: &Visit<'_>) -> Outcome {
    let (form, key) = (&visit.form, visit.key().await?);
    if !key.allows(action::EXPLAIN_ACCESS) {
        return Err(Problem::lacks(
            "see why a request is allowed or denied",
            "keystead:ExplainAccess and kms:GetKeyPolicy",
        ));
    }
    let mut known_principals = Vec::new();
    if visit.may(action::LIST_PRINCIPALS) {
        known_principals.extend(
            visit
                .backend
                .review(&ListPrincipals {})
                .await?
                .principals
                .into_iter()
                .map(|one| one.arn),
        );
    }
    let typed = form.trimmed("principal");
    let principal =
        known_principals.iter().find(|arn| arn.short() == typed).cloned().unwrap_or(typed);
    let action = match form.get("action").trim().operation() {
        "" => USUAL_ACTIONS[0].to_owned(),
        name => format!("kms:{name}"),
    };
    let mut page =
        ExplainPage { key: &key, form, principal, action, known_principals, explanation: None };
    if !page.principal.is_empty() {
        page.explanation = Some(explain(visit, &page).await?);
    }
    visit.show(&format!("Access to {}", key.summary.name()), &page)
}

async fn explain(visit: &Visit<'_>, page: &ExplainPage<'_>) -> Result<Part<Explanation>, Problem> {
    let context = match visit.form.pairs("context") {
        Ok(context) => context,
        Err(text) => return Ok(Err(text)),
    };
    let (key_id, principal, action) =
        (page.key.summary.arn.clone(), page.principal.clone(), page.action.clone());
    match visit.backend.review(&ExplainAccess { key_id, principal, action, context }).await {
        Err(error)
            if matches!(error_code(&error), Some("ValidationException" | "NotFoundException")) =>
        {
            Ok(Err(error.to_string()))
        }
        result => Ok(Ok(result?)),
    }
}
