//! Takes the symmetric keys of Vault's or OpenBao's transit engine, with all their versions.

mod api;
mod plan;
mod source;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_access::{lasting_token, token_proof};
use keystead_aws_client::transport::tls_config;
use keystead_aws_client::{Client, json_string_field};
use keystead_crypto::import::{WrappingAlgorithm, wrap};
use keystead_crypto::public_key::PublicKey;
use keystead_crypto::vault::{self, VaultKey};
use keystead_types::KeySpec;
use serde_json::json;

use super::MigrateArguments;
use crate::output::{print_escaped, print_line, print_table};
use crate::secret::{self, confirm};
use api::{Api, refusal_status};
use plan::{Action, Step};
use source::Source;

/// Wrapped key material has at most 6,144 bytes.
const VERSIONS_PER_CALL: usize = 100;
const EFFECT: &str = "The old versions will only decrypt. New ciphertexts have Keystead's format, which the \
    old service cannot read.\nVault's policies are not copied. The source is only read.";

pub(super) async fn run(arguments: &MigrateArguments, client: &Client) -> Result<()> {
    secret::harden_process();
    let from_mount = mount(arguments.from_transit.as_deref().unwrap_or_default())?;
    let to_mount = arguments.to_transit.as_deref().map_or(Ok(from_mount), mount)?;
    let source = Source::new(&arguments.from, from_mount)?;
    let target = connect(client, to_mount).await?;
    let steps = plan::make(&source, &target, &arguments.keys).await?;

    let (from, to) = (&arguments.from, client.endpoint());
    print_line(&format!("From {from_mount} at {from}, to {to_mount} at {to}:\n"))?;
    if steps.is_empty() {
        return print_line("The old service has no keys there.");
    }
    let row = |step: &Step| {
        json!({
            "Action": step.action.name(),
            "Name": step.name,
            "Type": step.key.as_ref().map(|key| &key.key_type),
            "Versions": step.key.as_ref().map(source::SourceKey::version_range),
            "Notes": step.notes.join("; "),
        })
    };
    print_table(
        &["Action", "Name", "Type", "Versions", "Notes"],
        &Vec::from_iter(steps.iter().map(row)),
    )?;
    let count =
        |actions: [Action; 2]| steps.iter().filter(|it| actions.contains(&it.action)).count();
    let to_copy = count([Action::Copy, Action::Add]);
    let mut failed = count([Action::Unreadable, Action::Refused]);
    if steps.iter().any(|step| step.action == Action::Unreadable) {
        print_line(&format!("\n{}", source.what_to_allow()))?;
    }
    if to_copy == 0 {
        print_line("\nThere is nothing to copy.")?;
    } else {
        print_line(&format!("\n{EFFECT}\n"))?;
        if !arguments.plan {
            confirm(arguments.yes, &format!("Copy {to_copy} of {} keys?", steps.len()))?;
            failed += execute(&source, &target, &steps).await?;
        }
    }
    ensure!(
        failed == 0,
        "{failed} of {} keys cannot be copied; remove the causes, and repeat the command",
        steps.len()
    );
    Ok(())
}

fn mount(text: &str) -> Result<&str> {
    let mount = text.trim_matches('/');
    ensure!(mount.split('/').all(api::is_name), "{text:?} is not the path of a transit engine");
    Ok(mount)
}

/// Returns a client of Keystead's transit API, after a check that it serves the mount to the caller.
async fn connect(client: &Client, mount: &str) -> Result<Api> {
    let (own, endpoint) = (client.credentials(), client.endpoint());
    let token = match &own.session_token {
        Some(session) => token_proof::bearer_token(session, &own.secret_access_key),
        None => lasting_token::of_access_key(&own.access_key_id, &own.secret_access_key),
    };
    let api = Api::new(endpoint, tls_config(endpoint)?, &token, mount)?;
    let listed = api.read("keys?list=true&limit=1").await;
    listed.map_err(|error| match refusal_status(&error) {
        Some(404) => error.context(format!(
            "{endpoint} does not serve the mount {mount}; see transit.account, transit.mounts and --to-transit"
        )),
        _ => error.context(format!("list the keys at {endpoint}")),
    })?;
    Ok(api)
}

/// Copies the keys, and returns how many of them a server refused.
async fn execute(source: &Source, target: &Api, steps: &[Step]) -> Result<usize> {
    let mut refused = 0;
    for step in steps.iter().filter(|step| matches!(step.action, Action::Copy | Action::Add)) {
        match copy(source, target, step).await {
            Ok(()) => print_escaped(&format!("copied  {}", step.name))?,
            Err(error) if refusal_status(&error).is_some_and(|status| status < 500) => {
                refused += 1;
                print_escaped(&format!("failed  {}: {error:#}", step.name))?;
            }
            Err(error) => {
                let what = format!("stopped at {}; repeat the command to go on", step.name);
                return Err(error.context(what));
            }
        }
    }
    Ok(refused)
}

async fn copy(source: &Source, target: &Api, step: &Step) -> Result<()> {
    let (name, key) = (&step.name, step.key.as_ref().context("the plan lacks the key")?);
    let versions = source.export(name).await.context("export it")?;
    if step.action == Action::Copy {
        let settings = json!({ "auto_rotate_period": key.usable_rotation_seconds() });
        target.write(&format!("keys/{name}"), &settings).await.context("create it")?;
    }
    let imported = import(target, name, &versions).await;
    imported.context("the key exists here, but may lack old versions; the import failed")
}

async fn import(target: &Api, name: &str, versions: &[(u64, VaultKey)]) -> Result<()> {
    let given = target.write(&format!("keys/{name}/migration/parameters"), &json!({})).await?;
    let public_key = STANDARD.decode(json_string_field(&given, "public_key"))?;
    let public_key = PublicKey::parse(KeySpec::Rsa3072, &public_key)?;
    for some in versions.chunks(VERSIONS_PER_CALL) {
        let bundle = vault::encode_bundle(some);
        let wrapped = wrap(&public_key, WrappingAlgorithm::AesKeyWrapSha256, &bundle)?;
        let (token, wrapped) = (&given["import_token"], STANDARD.encode(wrapped));
        let input = json!({ "import_token": token, "wrapped_versions": wrapped });
        target.write(&format!("keys/{name}/migration/versions"), &input).await?;
    }
    Ok(())
}
