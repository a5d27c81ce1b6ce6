//! `keystead credentials list`.

use anyhow::{Result, ensure};
use clap::Args;
use keystead_cluster_client::pager::Pager;
use keystead_review_api::credentials::{Credential, ListCredentials};
use keystead_terminal::output::{self, escape_controls};
use keystead_terminal::prompt::{eprint_line, warn};
use keystead_types::{CredentialKind, UnixMillis, UserName};
use serde_json::{Value, json};

use super::connection::ConnectionArguments;
use crate::arguments::person::{PERSON_COLUMN, PERSON_HELP, columns_with_person};
use crate::audit::inventory::Format;

const TABLE_COLUMNS: [&str; 7] = ["Id", "Kind", "Owner", "Status", "MadeBy", "Expires", "LastUsed"];
const CSV_COLUMNS: [&str; 9] =
    ["Id", "Kind", "Account", "Owner", "Status", "MadeBy", "Created", "Expires", "LastUsed"];

#[derive(Args)]
pub struct ListArguments {
    /// Only the credentials of this user.
    #[arg(long, value_name = "NAME")]
    user: Option<UserName>,
    #[arg(long, value_name = "NAME", conflicts_with = "user", help = PERSON_HELP)]
    person: Option<String>,
    /// Only this kind, such as access-key, token or kmip-certificate.
    #[arg(long, value_parser = parse_kind)]
    kind: Option<CredentialKind>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Table)]
    output: Format,
    /// With --output csv: add a last column with the person from whose sign-in a credential stems.
    #[arg(long)]
    with_person: bool,
    /// The same as --output json.
    #[arg(long, conflicts_with = "output")]
    json: bool,
    #[command(flatten)]
    connection: ConnectionArguments,
}

fn parse_kind(text: &str) -> Result<CredentialKind, String> {
    let kinds = CredentialKind::ALL.map(|kind| kind.to_string());
    text.parse().map_err(|_| format!("the kinds are {}", kinds.join(", ")))
}

pub async fn run(arguments: &ListArguments) -> Result<()> {
    let mut connection = arguments.connection.connect().await?;
    let format = if arguments.json { Format::Json } else { arguments.output };
    ensure!(!arguments.with_person || format == Format::Csv, "--with-person needs --output csv");
    let user = arguments.user.as_ref().map(ToString::to_string);
    let kind = arguments.kind.map(|kind| kind.to_string());
    let (mut rows, mut persons, mut gaps) = (Vec::new(), Vec::new(), Vec::new());
    let (mut pager, mut not_listed) = (Pager::new("ListCredentials"), Vec::new());
    while let Some(marker) = pager.next_page() {
        let person = arguments.person.clone();
        let request = ListCredentials { user: user.clone(), person, kind: kind.clone(), marker };
        let page = connection.call(&request).await?;
        rows.extend(page.credentials.iter().map(|credential| row(credential, format)));
        persons.extend(page.revoked_persons.iter().map(|person| json!(person)));
        gaps.extend(page.gaps);
        not_listed = page.not_listed;
        pager.continue_at(page.next_marker)?;
    }
    match format {
        Format::Table => {
            let columns = columns_with_person(&TABLE_COLUMNS, &rows);
            output::print_wide_table(&columns, &["MadeBy"], &rows)?;
        }
        Format::Csv => {
            let person = arguments.with_person.then_some(PERSON_COLUMN);
            output::print_csv(&Vec::from_iter(CSV_COLUMNS.into_iter().chain(person)), &rows)?;
        }
        Format::Json => {
            let answer = json!({
                "Credentials": rows,
                "RevokedPersons": persons,
                "NotListed": not_listed,
                "Gaps": gaps,
            });
            output::print_object(true, &answer)?;
        }
    }
    if format == Format::Table && !persons.is_empty() {
        output::print_line("")?;
        output::print_section(
            "Revoked persons",
            &["Account", "Issuer", "Subject", "Name"],
            &persons,
        )?;
    }
    for missing in not_listed {
        eprint_line(&format!(
            "The list may lack credentials of the kind {}. {}",
            missing.kind, missing.reason
        ));
    }
    warn(gaps.iter().map(|gap| format!("uses may be missing: {}", escape_controls(gap))));
    Ok(())
}

/// Shows milliseconds since 1970 in whole seconds.
pub(super) fn date(time: Option<u64>) -> Option<String> {
    time.map(|time| UnixMillis(time / 1000 * 1000).to_string())
}

fn row(credential: &Credential, format: Format) -> Value {
    let person = match format {
        Format::Json => json!(credential.person),
        Format::Table | Format::Csv => json!(credential.person.as_ref().map(ToString::to_string)),
    };
    json!({
        "Id": credential.id,
        "Kind": credential.kind,
        "Account": credential.account,
        "Owner": credential.owner,
        "Status": credential.status,
        "MadeBy": credential.made_by,
        "Created": date(credential.created),
        "Expires": date(credential.expires),
        "LastUsed": date(credential.last_used),
        "Person": person,
    })
}
