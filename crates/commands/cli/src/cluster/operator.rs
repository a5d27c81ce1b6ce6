//! `keystead operator`: excludes remote operators without replacing their CA, and controls the
//! renewal of their certificates.

use anyhow::Result;
use clap::{Args, Subcommand, ValueEnum};
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto;
use keystead_terminal::output::{print_escaped, print_json_result, print_rows};
use keystead_terminal::prompt::warn;
use keystead_types::UnixMillis;
use serde_json::json;

use crate::access::revocation_notice;
use crate::arguments::{RegionArguments, ShowRegionArguments};

/// `keystead operator`
#[derive(Subcommand)]
pub enum OperatorCommand {
    /// Refuse all certificates of an operator or a reader, on every member.
    Exclude(NameArguments),
    /// Accept the certificates of an excluded operator again.
    Readmit(NameArguments),
    /// List the excluded operators.
    ListExcluded(ShowRegionArguments),
    /// Renew the certificates in operators' profiles when they are used, or stop doing so.
    Renewal(RenewalArguments),
}

#[derive(Args)]
pub struct RenewalArguments {
    #[command(flatten)]
    region: RegionArguments,
    /// After a restore, `on` also confirms that the list of excluded operators is complete.
    #[arg(value_enum)]
    setting: Setting,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Setting {
    On,
    Off,
}

#[derive(Args)]
pub struct NameArguments {
    #[command(flatten)]
    region: RegionArguments,
    /// DNS name or URI in the operator's certificate.
    name: String,
}

pub async fn run(command: OperatorCommand) -> Result<()> {
    match command {
        OperatorCommand::Exclude(arguments) => set_excluded(arguments, true).await,
        OperatorCommand::Readmit(arguments) => set_excluded(arguments, false).await,
        OperatorCommand::Renewal(arguments) => set_renewal(arguments).await,
        OperatorCommand::ListExcluded(ShowRegionArguments { region, output }) => {
            let request = proto::ListExcludedOperatorsRequest { region: region.region_name() };
            let answer = region.connect().await?.operators().list_excluded_operators(request).await;
            let rows = answer.into_message()?.operators.into_iter().map(
                |one| json!({ "Name": one.name, "Since": UnixMillis(one.since_ms).to_string() }),
            );
            print_rows(output, "Excluded", &["Name", "Since"], rows.collect())
        }
    }
}

async fn set_renewal(RenewalArguments { region, setting }: RenewalArguments) -> Result<()> {
    let on = setting == Setting::On;
    let request = proto::SetOperatorRenewalRequest { region: region.region_name(), on };
    let answer = region.connect().await?.operators().set_operator_renewal(request).await;
    answer.into_message().map_err(|error| error.of_change("Repeat this command"))?;
    print_escaped(if on {
        "Certificates from the recovery kit are renewed when their operators use them."
    } else {
        "No operator's certificate is renewed. Each stays valid until it expires."
    })?;
    print_json_result(&json!({ "On": on }))
}

async fn set_excluded(NameArguments { region, name }: NameArguments, excluded: bool) -> Result<()> {
    let request = proto::SetOperatorExcludedRequest {
        region: region.region_name(),
        name: name.clone(),
        excluded,
    };
    let answer = region.connect().await?.operators().set_operator_excluded(request).await;
    let answer = answer
        .into_message()
        .map_err(|error| error.of_change("Run `keystead operator list-excluded`"))?;
    warn(answer.silent_members.iter().map(|member| {
        format!("member {member} does not answer, and learns of this only when it serves again")
    }));
    if excluded {
        revocation_notice::after_operator();
    }
    let result = if excluded { "are refused from now on" } else { "are accepted again" };
    print_escaped(&format!("Certificates with the name {name} {result}."))?;
    print_json_result(&json!({
        "Name": name,
        "Excluded": excluded,
        "SilentMembers": answer.silent_members,
    }))
}
