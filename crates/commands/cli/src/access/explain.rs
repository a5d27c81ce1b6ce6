//! `keystead access explain` and `keystead access who-can`: analysis of access to keys.

use std::collections::HashMap;

use anyhow::{Context, Result};
use clap::Args;
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto;
use keystead_cluster_client::key_name;
use keystead_terminal::output::{self, OutputFormat};
use keystead_terminal::prompt::eprint_line;
use keystead_types::AccountId;
use serde_json::{Value, json};

use crate::arguments::NodeArguments;

const OF_EARLIER_RELEASE: &str = "The node has an earlier release. It leaves out those who need further values, and those who can give themselves access.";

/// Of which Region, and how the answer is printed.
#[derive(Args)]
pub(crate) struct OutputArguments {
    /// Region to use, if the node serves several.
    #[arg(long, value_name = "REGION", default_value = "", hide_default_value = true)]
    pub region: String,
    /// Output format.
    #[arg(long, value_enum, default_value_t = OutputFormat::Table)]
    output: OutputFormat,
    /// The same as --output json.
    #[arg(long)]
    json: bool,
}

/// Arguments that say what is asked.
#[derive(Args)]
struct RequestArguments {
    /// Action, such as Encrypt or kms:Encrypt.
    #[arg(long)]
    action: String,
    /// Key id or ARN, or alias name or ARN.
    #[arg(long = "key", alias = "key-id", value_name = "KEY", value_parser = key_name::parse)]
    key_id: String,
    /// Account of the key or alias, if you do not give its ARN.
    #[arg(long, value_name = "ID")]
    account: Option<AccountId>,
    /// Condition key of the request, such as aws:SourceIp=10.0.0.1 or
    /// kms:EncryptionContext:dept=finance; may be repeated.
    #[arg(long = "condition", alias = "context", value_name = "NAME=VALUE", value_parser = parse_condition)]
    context: Vec<(String, String)>,
}

/// Arguments of `keystead access explain`.
#[derive(Args)]
pub struct ExplainArguments {
    #[command(flatten)]
    node: NodeArguments,
    /// `root`, user/NAME or role/NAME in the account of the key; or the ARN of any of these or of a session.
    #[arg(long, value_name = "PRINCIPAL")]
    principal: String,
    #[command(flatten)]
    request: RequestArguments,
    #[command(flatten)]
    output: OutputArguments,
}

/// Arguments of `keystead access who-can`.
#[derive(Args)]
pub struct WhoCanArguments {
    #[command(flatten)]
    node: NodeArguments,
    #[command(flatten)]
    request: RequestArguments,
    #[command(flatten)]
    output: OutputArguments,
}

/// Runs `keystead access explain`, and returns whether the action is allowed.
pub async fn explain(arguments: ExplainArguments) -> Result<bool> {
    let request = proto::ExplainRequest {
        region: arguments.output.region.clone(),
        principal: arguments.principal,
        supposition: Some(arguments.request.into_proto()),
    };
    let response = arguments.node.connect().await?.api().explain(request).await.into_message()?;
    let decision = response.decision.context("the node returned no decision")?;
    let others: Vec<Value> = response.others.iter().map(non_deciding_statement_as_json).collect();
    if arguments.output.is_json() {
        let answer = json!({
            "Allowed": decision.allowed,
            "Reason": decision.reason,
            "Principal": response.principal,
            "Action": response.action,
            "KeyArn": response.key,
            "DecidedBy": decision.by.iter().map(source_as_json).collect::<Vec<_>>(),
            "Others": others,
            "Conditions": response.conditions,
            "Notes": response.notes,
            "EvaluatedAtIndex": response.index,
        });
        output::print_object(true, &answer)?;
    } else {
        output::print_escaped(&capitalise(&decision.reason))?;
        output::print_escaped(&format!("  {}", response.principal))?;
        output::print_escaped(&format!("  {} on {}", response.action, response.key))?;
        if !others.is_empty() {
            output::print_escaped("")?;
            let rows: Vec<Value> = response.others.iter().map(non_deciding_statement_row).collect();
            output::print_table(&["Effect", "Of", "Why it did not decide"], &rows)?;
        }
        print_notes(&response.notes)?;
        if !response.conditions.is_empty() {
            let conditions = output::escape_controls(&response.conditions.join("; "));
            eprint_line(&format!("\nThe answer depends on the request: {conditions}"));
        }
    }
    Ok(decision.allowed)
}

pub async fn who_can(arguments: WhoCanArguments) -> Result<()> {
    let supposition = Some(arguments.request.into_proto());
    let region = arguments.output.region.clone();
    let request = proto::WhoCanRequest { region, supposition };
    let mut response =
        arguments.node.connect().await?.api().who_can(request).await.into_message()?;
    response
        .notes
        .extend((!response.considers_all_requests).then(|| OF_EARLIER_RELEASE.to_owned()));
    let allowed = || response.able.iter().chain(&response.conditional);
    if arguments.output.is_json() {
        let able: Vec<Value> = allowed().map(principal_as_json).collect();
        let answer = json!({
            "Action": response.action,
            "KeyArn": response.key,
            "Principals": able,
            "CanGiveThemselvesAccess": Vec::from_iter(response.escalating.iter().map(escalation_as_json)),
            "Notes": response.notes,
            "EvaluatedAtIndex": response.index,
        });
        return output::print_object(true, &answer);
    }
    let has_conditions = allowed().any(|able| !able.conditions.is_empty());
    let mut columns = vec!["Principal", "Type", "Allowed by", "Assumed by"];
    columns.extend(has_conditions.then_some("Conditions"));
    output::print_table(&columns, &Vec::from_iter(allowed().map(principal_row)))?;
    for (undecided, can) in [(false, "can"), (true, "may be able to")] {
        let alike = response.escalating.iter().filter(|able| able.undecided == undecided);
        let rows = Vec::from_iter(alike.map(principal_row));
        if !rows.is_empty() {
            output::print_line(&format!("\nThese {can} give themselves access:"))?;
            output::print_table(&["Principal", "Type", "With", "Assumed by"], &rows)?;
        }
    }
    print_notes(&response.notes)
}

fn principal_as_json(able: &proto::Able) -> Value {
    let decision = able.decision.clone().unwrap_or_default();
    json!({
        "Principal": able.principal,
        "Type": able.kind,
        "Reason": decision.reason,
        "DecidedBy": decision.by.iter().map(source_as_json).collect::<Vec<_>>(),
        "AllowedAsAsked": decision.allowed,
        "Conditions": able.conditions,
        "Undecided": able.undecided,
        "TakenOnBy": able.taken_by,
        "Paths": paths_as_json(able),
    })
}

fn escalation_as_json(able: &proto::Able) -> Value {
    json!({
        "Principal": able.principal,
        "Type": able.kind,
        "With": able.escalations,
        "Undecided": able.undecided,
        "TakenOnBy": able.taken_by,
        "Paths": paths_as_json(able),
    })
}

fn paths_as_json(able: &proto::Able) -> Value {
    let paths = able.paths.iter().map(|proto::RolePath { principal, through, conditions }| {
        json!({ "Principal": principal, "Through": through, "Conditions": conditions })
    });
    paths.collect()
}

fn principal_row(able: &proto::Able) -> Value {
    let reason = able.decision.as_ref().map_or("", |decision| &decision.reason);
    let doubt = if able.undecided { " (undecided: a request may meet them)" } else { "" };
    let paths = HashMap::<_, _>::from_iter(able.paths.iter().map(|path| (&path.principal, path)));
    let names = able
        .taken_by
        .iter()
        .map(|name| paths.get(name).copied().map_or(name.clone(), describe_path));
    json!({
        "Principal": able.principal,
        "Type": able.kind,
        "Allowed by": reason.trim_start_matches("allowed by "),
        "Assumed by": Vec::from_iter(names).join(", "),
        "Conditions": able.conditions.join("; ") + doubt,
        "With": able.escalations.join(", "),
    })
}

fn describe_path(proto::RolePath { principal, through, conditions }: &proto::RolePath) -> String {
    let through = (!through.is_empty()).then(|| format!("through {}", through.join(" and ")));
    format!("{principal} ({})", [through.as_slice(), conditions].concat().join("; "))
}

impl OutputArguments {
    pub fn is_json(&self) -> bool {
        self.json || self.output == OutputFormat::Json
    }
}

impl RequestArguments {
    fn into_proto(self) -> proto::Supposition {
        let context = self.context.into_iter();
        proto::Supposition {
            action: match self.action.contains(':') {
                true => self.action,
                false => format!("kms:{}", self.action),
            },
            key: self.key_id,
            account: self.account.map(|account| account.to_string()).unwrap_or_default(),
            context: context.map(|(key, value)| proto::ConditionValue { key, value }).collect(),
        }
    }
}

fn parse_condition(text: &str) -> Result<(String, String)> {
    let (key, value) = text.split_once('=').context("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

fn source_as_json(source: &proto::Source) -> Value {
    let name = (!source.name.is_empty()).then_some(&source.name);
    json!({ "Type": source.kind, "Name": name, "Statement": source.statement, "Sid": source.sid })
}

/// Describes what allows or denies a request, such as `key policy, statement 1 (MySid)`.
fn describe_source(source: &proto::Source) -> String {
    let proto::Source { kind, name, statement, sid } = source;
    let mut text =
        if kind == "root" { "being the account's root".to_owned() } else { kind.clone() };
    if !name.is_empty() {
        text.push_str(&format!(" {name}"));
    }
    if let Some(number) = statement {
        text.push_str(&format!(", statement {number}"));
    }
    if let Some(sid) = sid {
        text.push_str(&format!(" ({sid})"));
    }
    text
}

fn effect(step: &proto::Step) -> &'static str {
    if step.denies { "Deny" } else { "Allow" }
}

fn non_deciding_statement_as_json(step: &proto::Step) -> Value {
    let of = step.source.clone().unwrap_or_default();
    let mut shown = source_as_json(&of);
    shown["Effect"] = effect(step).into();
    shown["Applies"] = step.miss.is_none().into();
    shown["Why"] = step.miss.clone().into();
    shown
}

fn non_deciding_statement_row(step: &proto::Step) -> Value {
    let of = describe_source(&step.source.clone().unwrap_or_default());
    let why = step.miss.as_deref().unwrap_or("it applies, and something else decides");
    json!({ "Effect": effect(step), "Of": of, "Why it did not decide": why })
}

fn print_notes(notes: &[String]) -> Result<()> {
    for note in notes {
        output::print_escaped("")?;
        output::print_escaped(&format!("Note: {note}"))?;
    }
    Ok(())
}

fn capitalise(text: &str) -> String {
    let mut rest = text.chars();
    rest.next().map_or_else(String::new, |first| first.to_uppercase().chain(rest).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn condition_value_may_contain_an_equals_sign() {
        let read = parse_condition("kms:EncryptionContext:a=b=c").unwrap();
        assert_eq!(read, ("kms:EncryptionContext:a".into(), "b=c".into()));
        assert!(parse_condition("aws:SourceIp").is_err());
    }
}
