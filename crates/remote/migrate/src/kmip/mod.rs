//! Takes the objects of another KMIP server, with their identifiers.

mod source;

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_aws_client::{Client, error_code};
use keystead_cluster_client::stored_keys as api;
use keystead_kmip_wire::attribute_rules::keeps_attribute;
use keystead_kmip_wire::codes::{ObjectType, State};
use keystead_kmip_wire::ttlv::{Item, Value};
use keystead_kmip_wire::{tags, take_key_value_attributes};
use keystead_review_api::stored_keys::ImportStoredKey;
use keystead_terminal::output::{escape_controls, print_escaped, print_line, print_table};
use keystead_terminal::prompt::{self, confirm};
use serde_json::json;

use super::report::Report;
use super::{MigrateArguments, check_transport};
use source::{Refused, Source};

#[derive(Clone, Copy, PartialEq)]
enum Action {
    Copy,
    /// It is destroyed.
    Skip,
    Fail,
}

struct Step {
    id: String,
    action: Action,
    attributes: Vec<Item>,
    note: String,
}

struct Plan {
    /// The oldest object comes first, so that Locate keeps its order.
    steps: Vec<Step>,
    /// What shows that the server has objects that it does not list.
    gap: Option<String>,
}

pub(super) async fn run(
    arguments: &MigrateArguments,
    address: &str,
    client: &Client,
    report: &mut Report,
) -> Result<()> {
    keystead_terminal::process::harden_process();
    check_transport(client.endpoint(), arguments.allow_plain_http)?;
    let key_arn =
        api::key_arn(client, arguments.to_key.as_deref().context("--to-key is missing")?).await?;
    let certificate =
        arguments.kmip_certificate.as_deref().context("--kmip-certificate is missing")?;
    let identity = (certificate, arguments.kmip_key.as_deref().unwrap_or(certificate));
    let connect = || async {
        Source::connect(address, identity, arguments.kmip_ca.as_deref())
            .await
            .with_context(|| format!("connect to {address}"))
    };
    let Plan { steps, gap } = plan(connect().await?, &arguments.keys)
        .await
        .with_context(|| format!("read the objects at {address}"))?;
    print_line(&format!("From {address}, to {key_arn}:\n"))?;
    let columns = ["Action", "Id", "Type", "State", "Names", "Notes"];
    report.show_plan(&columns, "Id", steps.iter().map(Step::row).collect())?;
    if steps.is_empty() {
        if gap.is_none() {
            return print_line("The old server shows no objects to this certificate.");
        }
        // The plan lacks objects that exist, so it shows as a table without rows.
        print_table(&columns, &[])?;
    }
    let count = |action| steps.iter().filter(|step| step.action == action).count();
    let mut failed = count(Action::Fail);
    let mut checked = Ok(());
    if count(Action::Copy) > 0 && !arguments.plan {
        confirm(
            arguments.yes,
            &format!("Copy {} of {} objects?", count(Action::Copy), steps.len()),
        )?;
        // The server may have closed the first connection while the question was open.
        let mut source = connect().await?;
        for step in steps.iter().filter(|step| step.action == Action::Copy) {
            let copied = copy(&mut source, client, &key_arn, &step.id).await;
            match copied.inspect_err(|error| report.note_failure(&step.id, error)) {
                Ok(result) => {
                    report.note_success(&step.id, result);
                    print_escaped(&format!("{result:8}{}", step.id))?;
                }
                Err(error)
                    if error.is::<Refused>()
                        || error_code(&error) == Some("ValidationException") =>
                {
                    failed += 1;
                    print_escaped(&format!("failed  {}: {error:#}", step.id))?;
                }
                Err(error) => return Err(error.context("stopped; repeat the command to go on")),
            }
        }
        if arguments.keys.is_empty() {
            checked = warn_of_new_objects(&mut source, &steps).await;
        }
    }
    if let Some(gap) = gap {
        bail!("{gap}; name them with --key");
    }
    ensure!(
        failed == 0,
        "{failed} of {} objects cannot be copied; keep the old server for them",
        steps.len()
    );
    checked.context(
        "the planned objects are copied, but others may have appeared during the move; repeat the command",
    )
}

/// Fetches no key.
async fn plan(mut source: Source, chosen: &[String]) -> Result<Plan> {
    let ids = if chosen.is_empty() { source.identifiers().await? } else { chosen.to_vec() };
    let may_be_cut = chosen.is_empty() && !source.has_paging();
    if may_be_cut {
        prompt::warn([
            "the server has no Offset Items, and may limit its list: compare the number of objects",
        ]);
    }
    let mut steps = Vec::new();
    for id in ids.iter().cloned() {
        steps.push(match source.attributes(&id).await {
            Ok(attributes) => Step::of(id, attributes),
            Err(error) if error.is::<Refused>() => {
                Step { id, action: Action::Fail, attributes: Vec::new(), note: error.to_string() }
            }
            Err(error) => return Err(error),
        });
    }
    steps.reverse();
    steps.sort_by_key(Step::initial_date);
    let mut gap = gap_in_count(&source, ids.len());
    if may_be_cut
        && gap.is_none()
        && let Some(date) = steps.last().and_then(Step::initial_date)
        && let Some(id) = source.find_unlisted(&ids, date).await
    {
        let id = escape_controls(&id);
        gap = Some(format!("the old server has more objects than it lists, such as {id}"));
    }
    Ok(Plan { steps, gap })
}

fn gap_in_count(source: &Source, listed: usize) -> Option<String> {
    let unlisted = source.located.saturating_sub(listed);
    (unlisted > 0).then(|| format!("the old server counts {unlisted} more objects than it lists"))
}

/// A client may have rotated its key since the plan.
async fn warn_of_new_objects(source: &mut Source, steps: &[Step]) -> Result<()> {
    let planned: BTreeSet<&str> = steps.iter().map(|step| step.id.as_str()).collect();
    let present = source.identifiers().await.context("list the objects again")?;
    if let Some(id) = present.iter().find(|id| !planned.contains(id.as_str())) {
        let id = escape_controls(id);
        prompt::warn([format!(
            "objects have appeared during the move, such as {id}; repeat the command"
        )]);
    }
    match gap_in_count(source, present.len()) {
        Some(gap) => bail!(gap),
        None => Ok(()),
    }
}

/// Returns the word for the result.
async fn copy(
    source: &mut Source,
    client: &Client,
    key_arn: &str,
    id: &str,
) -> Result<&'static str> {
    let mut fields = source.get(id).await?;
    let mut attributes = source.attributes(id).await?;
    // Those in the Key Value may date from the registration, so Get Attributes has the last word.
    let mut embedded = take_key_value_attributes(&mut fields);
    embedded.retain(|inner| attributes.iter().all(|outer| name_of(outer) != name_of(inner)));
    for lost in embedded.iter().filter(|attribute| is_lost(attribute)) {
        let text = format!("{id} loses {}, which is in its Key Value", name_of(lost));
        prompt::warn([escape_controls(&text)]);
    }
    attributes.extend(embedded);
    fields.extend(attributes.into_iter().filter(|attribute| keeps_attribute(name_of(attribute))));
    let object = STANDARD.encode(Item::structure(tags::RESPONSE_PAYLOAD, fields).encode());
    let answer =
        api::change(client, &ImportStoredKey { key_arn: key_arn.to_owned(), object }).await?;
    if answer["SharesName"] == true {
        let text = format!("{id} has the name of another object, and Locate gives it first");
        prompt::warn([escape_controls(&text)]);
    }
    if answer["HasOtherAttributes"] == true {
        let text = format!(
            "{id} is here already, with another state or other names; they stay as they are here"
        );
        prompt::warn([escape_controls(&text)]);
    }
    Ok(if answer["IsNew"] == true { "copied" } else { "exists" })
}

fn name_of(attribute: &Item) -> &str {
    attribute.value.child(tags::ATTRIBUTE_NAME).and_then(Value::as_text).unwrap_or_default()
}

/// A key that the old server gives out can be fetched here too, whatever its attributes say.
fn is_lost(attribute: &Item) -> bool {
    match (name_of(attribute), attribute.value.child(tags::ATTRIBUTE_VALUE)) {
        ("Sensitive", Some(Value::Boolean(true)))
        | ("Extractable", Some(Value::Boolean(false))) => true,
        (name, _) => !keeps_attribute(name),
    }
}

impl Step {
    fn of(id: String, attributes: Vec<Item>) -> Self {
        let left_out =
            BTreeSet::from_iter(attributes.iter().filter(|one| is_lost(one)).map(name_of));
        let note = match left_out.is_empty() {
            true => String::new(),
            false => format!("loses {}", Vec::from_iter(left_out).join(", ")),
        };
        let step = Self { id, action: Action::Copy, attributes, note };
        if matches!(step.state(), Some(State::Destroyed | State::DestroyedCompromised)) {
            Self { action: Action::Skip, note: String::new(), ..step }
        } else if step
            .code(tags::OBJECT_TYPE)
            .is_some_and(|code| ObjectType::from_code(code).is_none())
        {
            Self {
                action: Action::Fail,
                note: "Keystead stores no templates, PGP keys and split keys".to_owned(),
                ..step
            }
        } else {
            step
        }
    }

    fn values(&self, tag: u32) -> impl Iterator<Item = &Value> {
        let instances =
            self.attributes.iter().filter(move |one| tags::name(tag) == Some(name_of(one)));
        instances.filter_map(|one| one.value.child(tags::ATTRIBUTE_VALUE))
    }

    fn code(&self, tag: u32) -> Option<u32> {
        self.values(tag).next()?.as_enumeration()
    }

    fn initial_date(&self) -> Option<i64> {
        self.values(tags::INITIAL_DATE).next()?.as_date()
    }

    fn state(&self) -> Option<State> {
        State::from_code(self.code(tags::STATE)?)
    }

    fn row(&self) -> serde_json::Value {
        let names =
            self.values(tags::NAME).filter_map(|name| name.child(tags::NAME_VALUE)?.as_text());
        json!({
            "Action": match self.action { Action::Copy => "copy", Action::Skip => "skip", Action::Fail => "fail" },
            "Id": self.id,
            "Type": self.code(tags::OBJECT_TYPE).and_then(ObjectType::from_code).map(ObjectType::name),
            "State": self.state().map(State::name),
            "Names": Vec::from_iter(names),
            "Notes": self.note,
        })
    }
}
