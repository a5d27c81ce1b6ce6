//! Creates an access key for an application, and shows its secret in the answer to that one request.

use askama::Template;
use keystead_access_changes::Narrator;
use keystead_access_changes::setup::create_access_key;
use keystead_aws_client::{Client, Credentials, json_string_field};
use keystead_cluster_client::IamLists;
use keystead_cluster_client::words::command;
use keystead_policy::{Action, action};
use keystead_types::UserName;

use super::once;
use super::steps::{Steps, show_failure};
use super::visit::{Outcome, Visit};
use crate::form::{key_link, link};
use crate::pasteable::{CaFile, Owner, Pasteable};
use crate::problem::Problem;
use crate::transcript::{Line, Transcript};

const PAGE: &str = "new-credential";
const NEEDED_ACTIONS: [Action; 3] =
    [action!("iam:CreateAccessKey"), action!("iam:ListAccessKeys"), action!("iam:GetUser")];
const ENDS_WITH_CREATOR: &str = "The access key stems from you: revoking you revokes it too, \
    unless it is spared. Signing out does not revoke it.";
const NOT_AGAIN: &str = "It was not sent again, and a secret is shown only once. If the secret is lost, \
    revoke the access key, and choose \"New credential\" on the application's page.";

#[derive(Template)]
#[template(path = "application_secret.html")]
struct SecretPage<'a> {
    name: &'a str,
    access_key_id: &'a str,
    key_arn: Option<&'a str>,
    lines: Vec<Line>,
    pasteable: Pasteable,
}

/// Has all that could fail besides the cluster, so that no secret gets lost.
pub(super) struct SecretIssuer<'a> {
    visit: &'a Visit<'a>,
    client: Client,
    endpoint: String,
    ca: Option<CaFile>,
}

impl<'a> SecretIssuer<'a> {
    /// Also spends the confirmation.
    pub fn prepare(visit: &'a Visit<'a>) -> Result<Self, Problem> {
        let endpoint = visit.public_endpoint().map_err(Problem::of_plan)?;
        let ca = endpoint.read_ca().map_err(Problem::of_plan)?;
        once::spend(visit).map_err(|problem| Problem { advice: NOT_AGAIN, ..problem })?;
        Ok(Self { visit, client: visit.backend.client()?, endpoint: endpoint.url, ca })
    }

    pub async fn issue(self, name: &str, key_arn: Option<&str>, transcript: Transcript) -> Outcome {
        let Self { visit, client, endpoint, ca } = self;
        let access_key = create_access_key(&client, name, &transcript).await;
        let credentials = match access_key.and_then(|created| Credentials::from_json(&created)) {
            Ok(credentials) => credentials,
            Err(error) => {
                transcript.tell("Only the credential is missing. To try again, choose \"New credential\" on the application's page.");
                return show_failure(visit, transcript, error, back_to(name));
            }
        };
        let region = &visit.caller.region;
        let owner = Owner { profile_name: name, endpoint: &endpoint, region, ca, key_arn };
        let page = SecretPage {
            name,
            access_key_id: &credentials.access_key_id,
            key_arn,
            lines: transcript.into_lines(),
            pasteable: Pasteable::new(&credentials, owner)?,
        };
        visit.show(&format!("The application {name}"), &page)
    }
}

/// Adds to a plan what the visitor must know of the secret.
pub(super) fn announce(plan: &Transcript) {
    plan.tell("The next page shows the secret, and no other page ever does.");
    plan.tell(ENDS_WITH_CREATOR);
}

pub(super) fn may_create(visit: &Visit<'_>) -> bool {
    NEEDED_ACTIONS.into_iter().all(|action| visit.may(action))
}

fn back_to(user: &str) -> (&'static str, String) {
    ("Go to its credentials", link("credentials", &[("user", user)]))
}

/// Returns the user's name, and a text with the unique id and the ids of the present access keys.
async fn read_user(visit: &Visit<'_>) -> Result<(UserName, String), Problem> {
    NEEDED_ACTIONS
        .into_iter()
        .try_for_each(|action| visit.require("create a credential", action))?;
    let name = visit.form.get("user").parse::<UserName>();
    let name = name.map_err(|_| Problem::invalid("The address of this page is damaged."))?;
    let client = visit.backend.client()?;
    let named = [("UserName", name.as_str())];
    let user = client.call_iam("GetUser", &named).await.map_err(Problem::of_plan)?;
    let keys = client.list_iam("ListAccessKeys", &named, "AccessKeyMetadata").await;
    let keys = keys.map_err(Problem::of_plan)?;
    let mut ids = vec![json_string_field(&user["User"], "UserId")];
    ids.extend(keys.iter().map(|key| json_string_field(key, "AccessKeyId")));
    Ok((name, ids.join(" ")))
}

pub(super) async fn ask(visit: &Visit<'_>) -> Outcome {
    let (name, state) = read_user(visit).await?;
    if let Some(redirect) = once::add_to_address(visit, PAGE)? {
        return Ok(redirect);
    }
    let transcript = Transcript::default();
    transcript
        .tell("The user gets a further access key. Revoke an earlier one once nothing uses it.");
    announce(&transcript);
    let form = visit.form.with("planned", &state);
    let page = Steps {
        command: command(&["keystead", "access-key", "create", name.as_str()]),
        confirmation: Some((PAGE, &form)),
        ..Steps::new(format!("Create a credential for {name}?"), transcript, back_to(name.as_str()))
    };
    page.show(visit)
}

pub(super) async fn make(visit: &Visit<'_>) -> Outcome {
    let (name, state) = read_user(visit).await?;
    let issuer = SecretIssuer::prepare(visit)?;
    // Another instance of the console may have got the same confirmation.
    if state != visit.form.get("planned") {
        let problem = Problem::invalid("The user or its access keys have changed since the plan.");
        return Err(Problem { advice: NOT_AGAIN, ..problem });
    }
    issuer.issue(name.as_str(), None, Transcript::default()).await
}
