//! Turns a kit into the machines' folders, the administrator's profile and the kit's own file.

use std::collections::BTreeMap;
use std::path::{Path, absolute};

use anyhow::Result;
use keystead_aws_client::machines::{self, Machine};
use keystead_aws_client::profile_folder;
use keystead_crypto::seal::Seal;
use keystead_region::clock;

use super::arguments::{CLIENT_PORT, PrepareArguments};
use super::authority::Identity;
use super::configuration::{self, OPERATOR_PORT};
use super::kit::Kit;
use super::new_directory::NewDirectory;
use crate::prepared::encrypted::{Secret, encrypt};
use crate::prepared::kit_history::digest;
use crate::prepared::machine_folder::{self, ADMINISTRATOR, MachineSecrets, Role};
use crate::prepared::operator_profile;

pub const MACHINES: &str = "machines";
pub const PROFILE: &str = "admin";
pub const KIT_FILE: &str = "recovery-kit.txt";

pub fn render(kit: &Kit, seal: &Seal, arguments: &PrepareArguments) -> Result<NewDirectory> {
    let is_drill = arguments.drill.is_some();
    let mut files = NewDirectory::default();
    for host in &kit.machines {
        let role = match &kit.buckets.backups {
            Some(backups) if is_drill => Role::Drill { backups: backups.clone() },
            _ => Role::Member(kit.member.clone()),
        };
        add_machine(&mut files, kit, host, role, seal, arguments.kit.is_some())?;
    }
    add_administrator(&mut files, kit, &absolute(&arguments.directory)?)?;
    if !is_drill {
        files.add(KIT_FILE, &(instructions(kit) + &encrypt(kit, seal)?));
    }
    // The profile holds secrets in clear, and people prepare clusters inside their repositories.
    files.add(".gitignore", "*\n");
    Ok(files)
}

fn add_machine(
    files: &mut NewDirectory,
    kit: &Kit,
    host: &str,
    role: Role,
    seal: &Seal,
    is_from_kit: bool,
) -> Result<()> {
    let config = match role {
        Role::Member(_) => configuration::of_member(kit, host),
        Role::Drill { .. } => configuration::of_drill(kit, host),
    };
    let mut variables = BTreeMap::new();
    if let Some(key) = &kit.buckets.access_key {
        variables.insert("AWS_ACCESS_KEY_ID".into(), Secret(key.id.clone()));
        variables.insert("AWS_SECRET_ACCESS_KEY".into(), key.secret.clone());
    }
    if kit.buckets.ca.is_some() {
        variables.insert("AWS_CA_BUNDLE".into(), Secret("/etc/keystead/s3-ca.pem".into()));
    }
    let (identity, issuer) = kit.certificate_for(host)?;
    let is_member = matches!(role, Role::Member(_));
    let secrets = MachineSecrets {
        kit_id: kit.id.clone(),
        host: host.to_owned(),
        machines: if is_member { kit.machines.clone() } else { Vec::new() },
        backup_directory: kit.buckets.backup_directory().filter(|_| is_member).map(str::to_owned),
        prepared_ms: clock::now().0,
        is_from_kit,
        history: kit.history.clone(),
        seal: kit.seal()?,
        config_digest: digest(config.as_bytes()),
        node_ca: kit.ca(),
        issuer,
        tls_key: identity.key,
        operator_ca: kit.operator_cas(),
        s3_ca: kit.buckets.ca.clone(),
        variables,
        role,
    };
    let folder = Path::new(MACHINES).join(host);
    files.add(folder.join(machine_folder::CONFIG_FILE), &config);
    files.add(folder.join(machine_folder::CERTIFICATE_FILE), &identity.certificate);
    files.add(folder.join(machine_folder::SECRETS_FILE), &encrypt(&secrets, seal)?);
    Ok(())
}

/// Returns the profile of a further operator or of a reader. It has no access key.
pub fn render_profile(kit: &Kit, name: &str, arguments: &PrepareArguments) -> Result<NewDirectory> {
    let mut files = NewDirectory::default();
    let identity = kit.operator_ca.issue_for_operator(name, arguments.reader.is_some())?;
    add_profile(&mut files, kit, (&absolute(&arguments.directory)?, ""), &identity, "");
    files.add(".gitignore", "*\n");
    Ok(files)
}

fn add_administrator(files: &mut NewDirectory, kit: &Kit, directory: &Path) -> Result<()> {
    let key = &kit.member.administrator;
    let credentials = Secret(format!(
        "aws_access_key_id = {}\naws_secret_access_key = {}\n",
        key.id, key.secret.0
    ));
    let identity = kit.operator_ca.issue_for_operator(ADMINISTRATOR, false)?;
    add_profile(files, kit, (directory, PROFILE), &identity, &credentials.0);
    Ok(())
}

fn add_profile(
    files: &mut NewDirectory,
    kit: &Kit,
    (directory, folder): (&Path, &str),
    operator: &Identity,
    credentials: &str,
) {
    let folder = Path::new(folder);
    let first = &kit.machines[0];
    let endpoint = match &kit.load_balancer {
        Some(balancer) => format!("{}:{}", balancer.host, balancer.port),
        None => format!("{first}:{CLIENT_PORT}"),
    };
    let ca_file = folder.join(profile_folder::CA_FILE);
    let config = Secret(format!(
        "[{section}]\n\
         endpoint_url = https://{endpoint}\n\
         region = {region}\n\
         ca_bundle = {ca}\n\
         {credentials}",
        section = profile_folder::SECTION,
        region = kit.region,
        ca = directory.join(&ca_file).display(),
    ));
    files.add(folder.join(profile_folder::CONFIG_FILE), &config.0);
    files.add(ca_file, &kit.ca());
    files.add(folder.join(operator_profile::CERTIFICATE_FILE), &operator.certificate);
    files.add(folder.join(operator_profile::KEY_FILE), &operator.key.0);
    files.add(folder.join(operator_profile::ADDRESS_FILE), &format!("{first}:{OPERATOR_PORT}\n"));
    let all = kit.machines.iter().map(|host| Machine::new(host, CLIENT_PORT, OPERATOR_PORT));
    files.add(folder.join(machines::FILE), &machines::render(&Vec::from_iter(all)));
}

/// Whoever finds the kit after a disaster may have no manual at hand.
fn instructions(kit: &Kit) -> String {
    format!(
        "Keystead recovery kit

Written:  {now}, by Keystead {version}
Region:   {region}
Account:  {account}
Machines: {machines}
Backups:  {backups}

Keep this file outside the site, and apart from its passphrase.
If the site is permanently lost, install Keystead on new machines. Then:

1. On your own machine, run this. Add --machines if the names have changed.
     keystead cluster prepare new-site --kit {KIT_FILE}
2. Copy each folder in new-site/{MACHINES} to its machine.
3. Run this on each machine. On the first one, add --restore.
     sudo keystead cluster install FOLDER
4. Check the result on your own machine.
     keystead key list --profile new-site/{PROFILE}

",
        now = clock::now(),
        version = env!("CARGO_PKG_VERSION"),
        region = kit.region,
        account = kit.member.account,
        machines = kit.machines.join(", "),
        backups =
            kit.buckets.backups.as_deref().unwrap_or("no bucket; --restore needs --from FILE"),
    )
}
