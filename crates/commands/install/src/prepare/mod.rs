//! `keystead cluster prepare`: writes all files of a cluster into a new directory.
//!
//! ```text
//! a new kit, or --kit ─► the options ─► machines/HOST, admin, recovery-kit.txt
//! ```
//!
//! The command contacts nothing and changes no existing file. A renewal, another machine, a drill
//! and a lost site are all the same work: the folders are written again from the kit.

mod arguments;
mod authority;
mod configuration;
mod files;
mod issuer_policy;
mod kit;
mod new_directory;
mod own_certificates;
mod refusing_clients;
#[cfg(test)]
mod renewal_tests;
mod succession;
#[cfg(test)]
mod tests;

use std::path::Path;

use anyhow::{Context, Result};
use keystead_crypto::seal::passphrase;
use keystead_node::signals::{ShutdownSignals, watch_sighup};
use serde_json::{Value, json};

pub use self::arguments::PrepareArguments;
use self::arguments::Replaced;
use self::files::{KIT_FILE, MACHINES, PROFILE};
use self::kit::{Certificates, Kit, Prompts, Terminal};
use self::new_directory::NewDirectory;
use crate::prepared::encrypted;
use keystead_terminal::output::{print_json_result, print_line};
use keystead_terminal::process::harden_process;
use keystead_terminal::prompt::warn;

struct Preparation {
    kit: Kit,
    files: NewDirectory,
    /// The oldest release that the machines may run.
    release: &'static str,
}

pub fn run(arguments: &PrepareArguments) -> Result<()> {
    harden_process();
    let Preparation { kit, files, release } =
        prepare(arguments, &mut Terminal).context("nothing was written")?;
    // From here on, a signal does not end the command, so that it leaves no draft behind.
    let _shutdowns = ShutdownSignals::watch()?;
    let _hangups = watch_sighup()?;
    let directory = &arguments.directory;
    files.write(directory).with_context(|| format!("write {}", directory.display()))?;
    for draft in new_directory::drafts_beside(directory) {
        warn([format!("an interrupted run has left {}; delete it", draft.display())]);
    }
    if let Some(name) = profile_name(arguments) {
        print_line(&profile_summary(&kit, name, arguments)?)?;
        return print_json_result(&json!({
            "Name": name,
            "Role": profile_role(arguments),
            "Profile": Path::new(".").join(directory).display().to_string(),
        }));
    }
    if arguments.drill.is_none() {
        warn(warnings(&kit));
        warn(kit.issuers.warnings(kit.renewing_ca().is_some()));
        warn(arguments.replace.iter().copied().filter_map(warning_of_replacement));
    }
    print_line(&summary(&kit, release, arguments)?.join("\n"))?;
    print_json_result(&summary_to_json(&kit, release, arguments))
}

fn prepare(arguments: &PrepareArguments, prompts: &mut dyn Prompts) -> Result<Preparation> {
    new_directory::ensure_is_free(&arguments.directory)?;
    let mut known_passphrase = None;
    let mut kit = match &arguments.kit {
        Some(file) => {
            let opened = encrypted::read(file, |prompt| prompts.secret(prompt))?;
            known_passphrase = Some(opened.passphrase);
            opened.contents
        }
        None => {
            let region = arguments.region.as_ref().context("this needs --region or --kit")?;
            Kit::generate(region, arguments.account)?
        }
    };
    if let Some(name) = profile_name(arguments) {
        let files = files::render_profile(&kit, name, arguments)?;
        return Ok(Preparation { release: kit.minimum_release(), kit, files });
    }
    let release_of_cluster = kit.minimum_release();
    kit.apply(arguments)?;
    // The folder of a drill needs less than its cluster does, but must restore that cluster's backups.
    let release = match arguments.drill {
        Some(_) => release_of_cluster.max(kit.minimum_release()),
        None => kit.minimum_release(),
    };
    let passphrase = match known_passphrase {
        Some(known) if !arguments.replace.contains(&Replaced::Passphrase) => known,
        _ => prompts.new_passphrase()?,
    };
    let seal = passphrase::create(&passphrase)?;
    kit.ask_for_access_keys(arguments, prompts)?;
    if arguments.drill.is_none() {
        kit.record_history()?;
    }
    let files = files::render(&kit, &seal, arguments)?;
    Ok(Preparation { kit, files, release })
}

/// Returns the operator or reader whose profile is all that the command writes.
fn profile_name(arguments: &PrepareArguments) -> Option<&str> {
    arguments.operator.as_deref().or(arguments.reader.as_deref())
}

fn profile_role(arguments: &PrepareArguments) -> &'static str {
    if arguments.reader.is_some() { "reader" } else { "operator" }
}

fn profile_summary(kit: &Kit, name: &str, arguments: &PrepareArguments) -> Result<String> {
    let role = profile_role(arguments);
    // Without a slash, `--profile` would take the folder for a profile in ~/.aws.
    let folder = Path::new(".").join(&arguments.directory).display().to_string();
    let folder = shlex::try_quote(&folder)?;
    let expiry = kit.operator_ca.last_day_of_certificates()?;
    Ok(format!(
        "Wrote the profile of {role} {name}. It is not encrypted; keep it private.\n\
         It is valid until {expiry} unless it is renewed, or until `keystead operator exclude {name}`.\n\
         Try: keystead node status --profile {folder}"
    ))
}

/// An installation brings a new CA to the cluster, but none of the other secrets.
fn warning_of_replacement(secret: Replaced) -> Option<&'static str> {
    match secret {
        Replaced::Passphrase => Some(
            "--replace passphrase changes only the kit; `keystead seal rotate` changes the \
             cluster's passphrase. Keep the old kit until a drill with the new one has passed",
        ),
        Replaced::SealFile => Some(
            "--replace seal-file changes only the kit. The new seal file and join secret are for a \
             restore on empty machines, and a running cluster accepts neither. Keep the old kit",
        ),
        Replaced::AdminKey => Some(
            "--replace admin-key changes only the kit and the profile; `keystead access-key` \
             changes the cluster's access keys",
        ),
        Replaced::Ca | Replaced::OperatorCa => None,
    }
}

fn warnings(kit: &Kit) -> Vec<&'static str> {
    let mut warnings = Vec::new();
    if kit.machines.len() < 3 {
        warnings.push("with fewer than three machines, the loss of one stops the cluster");
    } else if kit.machines.len().is_multiple_of(2) {
        warnings
            .push("an even number of machines tolerates no more failures than one machine less");
    }
    if kit.buckets.backups.is_none() {
        warnings.push("without --backups, the loss of the site is the loss of all keys");
    }
    if kit.operator_ca.expires_soon() {
        warnings.push("the CA for operators expires within a year; use --successor add");
    }
    if matches!(&kit.certificates, Certificates::Issued(ca) if ca.expires_soon()) {
        warnings.push("the CA and these certificates expire within a year; use --successor");
    }
    warnings
}

fn renewal_summary(kit: &Kit) -> Result<String> {
    let day = kit.operator_ca.last_day_of_certificates()?;
    let renews = kit.renews == Some(true) && !kit.operator_ca.expires_soon();
    Ok(match &kit.certificates {
        Certificates::Issued(ca) if renews && !ca.expires_soon() => {
            format!(
                "The certificates renew themselves. The profile's does if you use it before {day}."
            )
        }
        Certificates::Issued(ca) => {
            format!("Renew the certificates before {}.", day.min(ca.last_day_of_certificates()?))
        }
        Certificates::Own(_) if renews => {
            format!("The profile's certificate renews itself if you use it before {day}.")
        }
        Certificates::Own(_) => format!("Renew the profile's certificate before {day}."),
    })
}

/// Returns the machines in the order of their installation, each with the option that it needs.
fn installations<'a>(
    kit: &'a Kit,
    arguments: &'a PrepareArguments,
) -> impl Iterator<Item = (&'a String, Option<&'static str>)> {
    let hosts =
        if arguments.add_machine.is_empty() { &kit.machines } else { &arguments.add_machine };
    hosts.iter().map(|host| {
        if arguments.drill.is_some() {
            (host, Some("--restore"))
        } else if arguments.kit.is_none() && kit.machines.last() == Some(host) {
            (host, Some("--create"))
        } else {
            (host, None)
        }
    })
}

fn summary_to_json(kit: &Kit, release: &str, arguments: &PrepareArguments) -> Value {
    let path = |name: &str| arguments.directory.join(name).display().to_string();
    let machines = installations(kit, arguments).map(|(host, option)| {
        json!({
            "Host": host,
            "Folder": path(&format!("{MACHINES}/{host}")),
            "InstallOptions": option.as_slice(),
        })
    });
    json!({
        "AccountId": kit.member.account,
        "Region": kit.region,
        "MinimumRelease": release,
        "Machines": Vec::from_iter(machines),
        "Profile": path(PROFILE),
        "RefusingClients": refusing_clients::find(kit),
        "RecoveryKit": arguments.drill.is_none().then(|| path(KIT_FILE)),
    })
}

fn release_summary(release: &str, arguments: &PrepareArguments) -> String {
    // The kit does not know which release its cluster runs by now.
    let of_cluster =
        if arguments.kit.is_some() { ", and none older than the cluster has run" } else { "" };
    format!(
        "The machines need Keystead {release} or later{of_cluster}; check with `keystead --version`."
    )
}

fn summary(kit: &Kit, release: &str, arguments: &PrepareArguments) -> Result<Vec<String>> {
    let path = |name: &str| -> Result<String> {
        let path = arguments.directory.join(name).display().to_string();
        Ok(shlex::try_quote(&path)?.into_owned())
    };
    let machines = path(MACHINES)?;
    let profile = path(PROFILE)?;
    let mut lines = vec![
        format!("Prepared account {} in {}.", kit.member.account, kit.region),
        format!("  {machines}: a folder for each machine"),
        format!("  {profile}: the administrator's profile. It is not encrypted; keep it private."),
    ];
    if arguments.drill.is_none() {
        lines.push(format!("  {}: keep a copy outside the site.", path(KIT_FILE)?));
        lines.push(renewal_summary(kit)?);
        lines.extend(refusing_clients::summary(kit));
        lines.extend(arguments.renewal.further_steps());
        if kit.archives_before_use && kit.buckets.backups.is_some() {
            lines.push("For KMIP, a new key is usable only once the archive has it.".into());
        }
    }
    lines.push(release_summary(release, arguments));
    if kit.issuers.is_local && kit.renewing_ca().is_some() && arguments.drill.is_none() {
        lines.push("Only 0.7.0 or later keeps the machines' issuers out of the backups.".into());
    }
    lines.push("\nInstall the folders in this order:".into());
    let adds_machines = !arguments.add_machine.is_empty();
    for (host, option) in installations(kit, arguments) {
        let option = option.map(|option| format!(" {option}")).unwrap_or_default();
        lines.push(format!("  scp -r {machines}/{host} {host}:"));
        lines.push(format!("  ssh -t {host} sudo keystead cluster install {host}{option}"));
    }
    if adds_machines {
        lines.push("The other machines need their folders only for other changes.".into());
    } else if arguments.kit.is_some() && arguments.drill.is_none() {
        lines.push("If all machines have lost their data, add --restore on the first one.".into());
    }
    lines.push(format!("\nThen try: keystead key list --profile {profile}"));
    Ok(lines)
}
