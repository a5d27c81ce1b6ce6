//! `keystead migrate`: recreates the keys of another service with the AWS KMS API, without their
//! key material. The modules `transit`, `kv` and `kmip` take keys from Vault and from a KMIP server instead.

mod existing;
mod key_users;
mod kmip;
mod kv;
mod plan;
mod policy;
mod prediction;
mod report;
mod source;
mod target;
mod transit;
mod vault_access;
mod vault_api;
mod vault_list;

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use clap::Args;
use http::Uri;
use keystead_aws_client::settings::parse_endpoint;
use keystead_aws_client::transport::is_of_aws;
use keystead_aws_client::{Client, error_code};
use keystead_cluster_client::key_name;
use keystead_terminal::output::{print_escaped, print_line};
use keystead_terminal::prompt::{self, confirm};
use keystead_terminal::{ProfileArguments, profile_conflict};
use keystead_types::KeyId;
use serde_json::json;

use existing::ExistingKeys;
use plan::{Action, Step};
use report::Report;
use source::Source;
use target::Target;

const MATERIAL_WARNING: &str = "Key material does not come along: each copy is a new key. It cannot \
    decrypt the old key's ciphertexts,\nor verify its signatures and MACs. Keep the old service until you have \
    re-encrypted your data.\nGrants are not copied. The source is only read.";

/// Arguments of `keystead migrate`.
#[derive(Args)]
pub struct MigrateArguments {
    /// Endpoint of the old service, such as https://kms.eu-central-1.amazonaws.com.
    #[arg(long, value_name = "SOURCE", value_parser = parse_endpoint, required_unless_present = "from_kmip")]
    from: Option<Uri>,
    /// Profile with the credentials for the old service.
    #[arg(long, value_name = "PROFILE", required_unless_present_any = ["from_transit", "from_kv", "from_kmip"])]
    from_profile: Option<String>,
    /// Take the keys of Vault's or OpenBao's transit engine at this path, with the token in VAULT_TOKEN.
    #[arg(long, value_name = "MOUNT", conflicts_with_all = ["from_profile", "from_region"])]
    from_transit: Option<String>,
    /// Mount of Keystead's transit API that gets those keys; default: the same path.
    #[arg(long, value_name = "MOUNT", requires = "from_transit")]
    to_transit: Option<String>,
    /// Take all versions in Vault's or OpenBao's KV 2 engine at this path, with the token in VAULT_TOKEN.
    #[arg(long, value_name = "MOUNT")]
    #[arg(conflicts_with_all = ["from_profile", "from_region", "from_transit", "to_transit", "from_kmip", "use_existing", "give_up_convergence"])]
    from_kv: Option<String>,
    /// Mount from `keystead kv enrol` that gets those versions; default: the same path.
    #[arg(long, value_name = "MOUNT", requires = "from_kv")]
    #[arg(conflicts_with_all = ["from_profile", "from_transit", "from_kmip"])]
    to_kv: Option<String>,
    /// Take the objects of the KMIP server at this address, with their identifiers.
    #[arg(long, value_name = "HOST:PORT", requires_all = ["kmip_certificate", "to_key"])]
    #[arg(conflicts_with_all = ["from", "from_profile", "from_region", "from_transit", "to_transit", "use_existing", "give_up_convergence"])]
    from_kmip: Option<String>,
    /// PEM file with the certificate of a client of that server, whose objects are taken.
    #[arg(long, value_name = "FILE", requires = "from_kmip", conflicts_with = "from")]
    kmip_certificate: Option<PathBuf>,
    /// PEM file with its private key; default: the file of the certificate.
    #[arg(long, value_name = "FILE", requires = "from_kmip", conflicts_with = "from")]
    kmip_key: Option<PathBuf>,
    /// PEM file with the CA of that server; default: the CAs of this system.
    #[arg(long, value_name = "FILE", requires = "from_kmip", conflicts_with = "from")]
    kmip_ca: Option<PathBuf>,
    /// KMS key that gets those objects, such as the alias/kmip/NAME of `keystead kmip enrol`.
    #[arg(long, value_name = "KEY", requires = "from_kmip", conflicts_with = "from", value_parser = key_name::parse)]
    to_key: Option<String>,
    /// Region of the old service; default: that in the name of an AWS endpoint, else AWS_REGION.
    #[arg(long, value_name = "REGION")]
    from_region: Option<String>,
    /// Copy only this key of the old service: an id, ARN, alias, transit name, KV path or folder/, or KMIP identifier; may be repeated.
    #[arg(long = "key", value_name = "KEY")]
    keys: Vec<String>,
    /// Use these keys of Keystead as copies, although somebody else may have created them; separated by commas.
    #[arg(long, value_name = "KEY_ID", value_delimiter = ',')]
    use_existing: Vec<KeyId>,
    /// Send your token and the keys of transit, KV or KMIP to another host without TLS.
    #[arg(long, conflicts_with_all = ["from_profile", "from_region"])]
    allow_plain_http: bool,
    /// Let keys that are convergent in Vault encrypt here, where equal plaintexts get different ciphertexts.
    #[arg(long, requires = "from_transit", conflicts_with_all = ["from_profile", "from_region"])]
    give_up_convergence: bool,
    /// Show the plan, and change nothing.
    #[arg(long, conflicts_with = "yes")]
    plan: bool,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
    /// Endpoint of Keystead; default: AWS_ENDPOINT_URL_KMS, else the profile's, else http://127.0.0.1:9470.
    #[arg(long, value_name = "URL")]
    endpoint_url: Option<String>,
    #[command(flatten)]
    profile: ProfileArguments,
}

pub async fn run(arguments: MigrateArguments) -> Result<()> {
    arguments.profile.select();
    profile_conflict::confirm(arguments.endpoint_url.as_deref()).await?;
    let mut report = Report::default();
    let migrated = migrate(&arguments, &mut report).await;
    // After a failure, a script still needs to know which keys were copied.
    migrated.and(report.print(arguments.plan))
}

async fn migrate(arguments: &MigrateArguments, report: &mut Report) -> Result<()> {
    let MigrateArguments { from, from_profile, from_region, keys, .. } = arguments;
    if let Some(address) = &arguments.from_kmip {
        let client = Client::from_environment(arguments.endpoint_url.as_deref()).await?;
        return kmip::run(arguments, address, &client, report).await;
    }
    let from = from.as_ref().context("--from is missing")?;
    ensure!(from.scheme().is_some(), "--from needs https:// or http://");
    let client = Client::from_environment(arguments.endpoint_url.as_deref()).await?;
    if let Some(mount) = &arguments.from_kv {
        return kv::run(arguments, (from, mount), &client, report).await;
    }
    let Some(from_profile) = from_profile else {
        return transit::run(arguments, from, &client, report).await;
    };
    if arguments.to_transit.is_some() {
        prompt::warn(["--to-transit is not used: it applies only to the keys of --from-transit"]);
    }
    let of_host = from.host().filter(|_| is_of_aws(from));
    let of_host = of_host.and_then(|host| {
        host.split('.').find(|part| part.parse::<keystead_types::Region>().is_ok())
    });
    let target = Target::read(client.clone()).await;
    // Only the calls above make the client's Region certain.
    let region = from_region.as_deref().or(of_host).unwrap_or(client.region()).to_owned();
    let source = Source::new(Client::of_profile(from_profile, from.clone(), &region).await?)?;
    let endpoint = client.endpoint();
    let mut target = target.with_context(|| format!("read the keys at {endpoint}"))?;
    let mut existing = ExistingKeys::new(&client, &arguments.use_existing);
    target.find_copies(&mut existing).await.context("find earlier copies")?;
    let mut steps = plan::make(&source, &target, keys)
        .await
        .with_context(|| format!("read the keys at {from}"))?;
    plan::refuse_foreign_copies(&target, &mut existing, &mut steps).await?;
    prediction::mark_refused(&target, &mut steps).await.context("check the plan")?;

    print_line(&format!(
        "From {from} in {region}, to the account {} at {endpoint}:\n",
        target.account
    ))?;
    show_plan(&steps, report)?;
    if steps.is_empty() {
        return print_line("The old service has no keys there. If it should, check --from-region.");
    }

    existing.print()?;
    existing.require_accepted_in_plan()?;
    let count =
        |is_it: fn(&Action) -> bool| steps.iter().filter(|step| is_it(&step.action)).count();
    let to_copy = count(|action| matches!(action, Action::Copy(_) | Action::Finish(_)));
    let mut failed = count(|action| matches!(action, Action::Unreadable | Action::Refused));
    if to_copy == 0 {
        print_line("\nThere is nothing to copy.")?;
    } else {
        print_line(&format!("\n{MATERIAL_WARNING}\n"))?;
        if !arguments.plan {
            confirm(arguments.yes, &format!("Copy {to_copy} of {} keys?", steps.len()))?;
            failed += execute(&target, &steps, report).await?;
        }
    }
    ensure!(
        failed == 0,
        "{failed} of {} keys cannot be copied; remove the causes, and repeat the command",
        steps.len()
    );
    Ok(())
}

fn check_transport(endpoint: &Uri, allows_plain_http: bool) -> Result<()> {
    if keystead_net::bearer_secrets::may_send_to(endpoint) {
        return Ok(());
    }
    let risk =
        format!("{endpoint} has no TLS, so others on the network can take your token and the keys");
    ensure!(allows_plain_http, "{risk}; use https://, or add --allow-plain-http");
    prompt::warn([risk]);
    Ok(())
}

fn show_plan(steps: &[Step], report: &mut Report) -> Result<()> {
    let row = |Step { key, action, notes }: &Step| {
        json!({
            "Action": action.name(),
            "KeyId": key.field("KeyId"),
            "Aliases": key.aliases,
            "KeySpec": (!matches!(action, Action::Unreadable)).then(|| key.spec()),
            "KeyState": key.field("KeyState"),
            "Notes": notes.join("; "),
        })
    };
    let columns = ["Action", "KeyId", "Aliases", "KeySpec", "KeyState", "Notes"];
    report.show_plan(&columns, "KeyId", steps.iter().map(row).collect())
}

/// Copies the keys, and returns how many of them the cluster refused.
async fn execute(target: &Target, steps: &[Step], report: &mut Report) -> Result<usize> {
    let mut refused = 0;
    for Step { key, action, .. } in steps {
        let (Action::Copy(settings) | Action::Finish(settings)) = action else { continue };
        let id = key.field("KeyId");
        match target.copy(key, settings).await.inspect_err(|error| report.note_failure(id, error)) {
            Ok(copy) => {
                report.note_success(id, "copied");
                report.note(id, "CopyKeyId", &copy);
                print_escaped(&format!("copied  {id} to {copy}"))?;
            }
            Err(error) if error_code(&error).is_some() => {
                refused += 1;
                let alias =
                    key.aliases.first().map(|name| format!(" ({name})")).unwrap_or_default();
                print_escaped(&format!("failed  {id}{alias}: {error:#}"))?;
            }
            Err(error) => {
                return Err(error.context(format!("copy {id}; repeat the command to go on")));
            }
        }
    }
    Ok(refused)
}
