//! The public key of a key. It has a page of its own, because it needs a real call of GetPublicKey.

use askama::Template;
use keystead_cluster_client::Kms;
use keystead_cluster_client::words::public_key_pem;
use keystead_policy::action;
use keystead_review_api::KeySummary;

use super::visit::{Allowed, Answer, Outcome, Visit};
use crate::form::key_link;
use crate::problem::Problem;
use crate::text::KeyName;

#[derive(Template)]
#[template(path = "public_key.html")]
struct PublicKeyPage<'a> {
    key: &'a KeySummary,
    pem: String,
}

pub(super) async fn show(visit: &Visit<'_>) -> Outcome {
    let details = visit.key().await?;
    let key = &details.summary;
    if !key.has_public_key() {
        return Err(Problem::not_found("There is no public key", "This is a symmetric key."));
    }
    if !details.allows(action!("kms:GetPublicKey")) {
        return Err(Problem::lacks("see the public key", "kms:GetPublicKey"));
    }
    let pem = public_key_pem(visit.backend.public_key(&key.arn).await?.public_key());
    match visit.form.get("format") {
        "pem" => Ok(Answer::Download { name: format!("{}.pem", key.id), content: pem + "\n" }),
        _ => visit.show(&format!("Public key of {}", key.name()), &PublicKeyPage { key, pem }),
    }
}
