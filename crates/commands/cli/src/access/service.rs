//! `keystead service`: manages the services, such as S3, that call KMS on behalf of users.

use anyhow::Result;
use clap::{Args, Subcommand};
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto;
use keystead_terminal::output::{self, print_json_result, print_line, print_result};
use keystead_terminal::profile_conflict;
use keystead_terminal::prompt::tell_at_terminal;
use keystead_types::{ServiceName, UnixMillis};
use serde_json::json;

use crate::access::account::{format_exports, format_status};
use crate::access::revocation_notice;
use crate::arguments::{RegionArguments, ShowRegionArguments};

const LOST_KEY_ADVICE: &str = "If `keystead service list` shows a new access key, nobody has seen \
    its secret: replace it with `keystead service delete-key` and `keystead service create-key`";

/// `keystead service`
#[derive(Subcommand)]
pub enum ServiceCommand {
    /// Register a service and print its access key, which is shown only once.
    Add(ServiceArguments),
    /// List the services.
    List(ShowRegionArguments),
    /// Suspend a service: refuse its requests immediately, also those on behalf of users.
    Suspend(ServiceArguments),
    /// Resume a suspended service.
    Resume(ServiceArguments),
    /// Create a second access key for a service, to rotate to, and print it once.
    CreateKey(ServiceArguments),
    /// Delete an access key of a service and revoke the credentials issued with it.
    DeleteKey {
        #[command(flatten)]
        service: ServiceArguments,
        /// Access key id.
        #[arg(value_name = "ACCESS_KEY_ID")]
        access_key_id: String,
    },
}

/// A node or one of its Regions, and a service.
#[derive(Args)]
pub struct ServiceArguments {
    #[command(flatten)]
    region: RegionArguments,
    /// Service principal, such as s3.amazonaws.com.
    #[arg(value_name = "SERVICE")]
    service: ServiceName,
}

pub async fn run(command: ServiceCommand) -> Result<()> {
    match command {
        ServiceCommand::Add(ServiceArguments { region: at, service }) => {
            let (region, name) = (at.region_name(), service.to_string());
            let request = proto::AddServiceRequest { region, service: name };
            let made = at.connect().await?.api().add_service(request).await.into_message();
            print_access_key(&service, &made.map_err(|error| error.of_change(LOST_KEY_ADVICE))?)
        }
        ServiceCommand::List(arguments) => list(arguments).await,
        ServiceCommand::Suspend(arguments) => set_suspended(arguments, true).await,
        ServiceCommand::Resume(arguments) => set_suspended(arguments, false).await,
        ServiceCommand::CreateKey(ServiceArguments { region: at, service }) => {
            let (region, name) = (at.region_name(), service.to_string());
            let request = proto::CreateServiceKeyRequest { region, service: name };
            let made = at.connect().await?.api().create_service_key(request).await.into_message();
            print_access_key(&service, &made.map_err(|error| error.of_change(LOST_KEY_ADVICE))?)
        }
        ServiceCommand::DeleteKey { service: at, access_key_id } => {
            let (region, service) = (at.region.region_name(), at.service.to_string());
            let result = json!({ "Service": service, "AccessKeyId": access_key_id });
            let request = proto::DeleteServiceKeyRequest { region, service, access_key_id };
            at.region.connect().await?.api().delete_service_key(request).await.into_message()?;
            tell_at_terminal("The access key is deleted.");
            revocation_notice::after_service_key(&at.service);
            print_json_result(&result)
        }
    }
}

async fn set_suspended(arguments: ServiceArguments, suspended: bool) -> Result<()> {
    let (region, service) = (arguments.region.region_name(), arguments.service.to_string());
    let result = json!({ "Service": service, "Status": format_status(suspended) });
    let request = proto::SetServiceSuspendedRequest { region, service, suspended };
    arguments.region.connect().await?.api().set_service_suspended(request).await.into_message()?;
    tell_at_terminal(&format!("Service {} is {}.", arguments.service, format_status(suspended)));
    print_json_result(&result)
}

async fn list(ShowRegionArguments { region, output }: ShowRegionArguments) -> Result<()> {
    let request = proto::ListServicesRequest { region: region.region_name() };
    let found = region.connect().await?.api().list_services(request).await.into_message()?;
    let rows = found.services.into_iter().map(|service| {
        json!({
            "Service": service.name,
            "AccountId": service.account,
            "Status": format_status(service.suspended),
            "Created": UnixMillis(service.created_ms).to_string(),
            "AccessKeyIds": service.access_key_ids.join(" "),
        })
    });
    let columns = ["Service", "AccountId", "Status", "Created", "AccessKeyIds"];
    output::print_rows(output, "Services", &columns, rows.collect())
}

fn print_access_key(service: &ServiceName, key: &proto::ServiceKey) -> Result<()> {
    profile_conflict::warn_of_overridden_access_key();
    print_line(&format!("The access key of {service}, which is shown only once:"))?;
    let json = json!({
        "Service": service.to_string(),
        "AccessKeyId": key.access_key_id,
        "SecretAccessKey": key.secret_access_key,
    });
    print_result(&format_exports(&key.access_key_id, &key.secret_access_key), &json)
}
