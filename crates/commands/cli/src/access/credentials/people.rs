//! `keystead credentials people` and `readmit`.

use anyhow::Result;
use clap::{ArgGroup, Args};
use keystead_cluster_client::pager::Pager;
use keystead_review_api::credentials::{KnownPerson, ListPeople, Person, ReadmitPerson};
use keystead_terminal::output::{self, escape_controls};
use keystead_terminal::prompt::warn;
use serde_json::{Value, json};

use super::connection::ConnectionArguments;
use super::list::date;
use crate::arguments::person::PERSON_HELP;
use crate::audit::inventory::Format;

const COLUMNS: [&str; 7] =
    ["Name", "Account", "Status", "LastSignIn", "Roles", "Issuer", "Subject"];

#[derive(Args)]
pub struct PeopleArguments {
    #[arg(long, value_name = "NAME", help = PERSON_HELP)]
    person: Option<String>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Table)]
    output: Format,
    /// The same as --output json.
    #[arg(long, conflicts_with = "output")]
    json: bool,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Args)]
#[command(group(ArgGroup::new("target").required(true)))]
pub struct ReadmitArguments {
    #[arg(long, value_name = "NAME", group = "target", help = PERSON_HELP)]
    person: Option<String>,
    /// URL of the identity provider.
    #[arg(long, value_name = "URL", group = "target", requires = "subject")]
    issuer: Option<String>,
    /// With --issuer: the claim `sub` of the person's tokens.
    #[arg(long, requires = "issuer", conflicts_with = "person")]
    subject: Option<String>,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub async fn list(arguments: &PeopleArguments) -> Result<()> {
    let mut connection = arguments.connection.connect().await?;
    let mut pager = Pager::new("ListPeople");
    let mut rows = Vec::new();
    let mut gaps = Vec::new();
    while let Some(marker) = pager.next_page() {
        let person = arguments.person.clone();
        let page = connection.call(&ListPeople { person, marker, ..ListPeople::default() }).await?;
        rows.extend(page.people.iter().map(row));
        gaps.extend(page.gaps);
        pager.continue_at(page.next_marker)?;
    }
    match if arguments.json { Format::Json } else { arguments.output } {
        Format::Table => output::print_table(&COLUMNS, &rows)?,
        Format::Csv => output::print_csv(&COLUMNS, &rows)?,
        Format::Json => output::print_object(true, &json!({ "People": rows, "Gaps": gaps }))?,
    }
    warn(gaps.iter().map(|gap| format!("sign-ins may be missing: {}", escape_controls(gap))));
    Ok(())
}

fn row(known: &KnownPerson) -> Value {
    json!({
        "Name": known.person.name,
        "Account": known.account,
        "Status": if known.is_revoked { "Revoked" } else { "Admitted" },
        "LastSignIn": date(Some(known.last_sign_in)),
        "Roles": known.roles,
        "Issuer": known.person.issuer,
        "Subject": known.person.subject,
    })
}

pub async fn readmit(arguments: &ReadmitArguments) -> Result<()> {
    let request = ReadmitPerson {
        issuer: arguments.issuer.clone().unwrap_or_default(),
        subject: arguments.subject.clone().unwrap_or_default(),
        person: arguments.person.clone(),
    };
    let answer = arguments.connection.connect().await?.call(&request).await?;
    let given = Person { issuer: request.issuer, subject: request.subject, name: None };
    let person = answer.person.unwrap_or_else(|| given.clone());
    let shown = if arguments.person.is_some() { &person } else { &given };
    output::print_result(
        &format!(
            "This account and Region no longer refuse the person {person}. Earlier credentials \
             stay revoked."
        ),
        &json!({ "Issuer": shown.issuer, "Subject": shown.subject }),
    )
}
