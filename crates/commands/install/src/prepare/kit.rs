//! The recovery kit: everything from which the folders of a cluster are written.
//!
//! Kits are kept for years. A new field needs a default, and no field may be renamed.

use std::io::{IsTerminal, stdin};

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use keystead_crypto::seal::passphrase::without_mark;
use keystead_crypto::seal::{Seal, SealKind, file};
use keystead_crypto::{Key32, random};
use keystead_node::setup::read_join_credential;
use keystead_region::{access_key, clock};
use keystead_terminal::prompt;
use keystead_types::{AccessKeyId, AccountId, Region, lower_hex};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::arguments::{Endpoint, PrepareArguments, Removed, Replaced, S3Credentials};
use super::authority::{Authority, Identity};
use super::issuer_policy::IssuerPolicy;
use super::own_certificates::{OwnCertificates, read_ca};
use super::succession::{RenewalArguments, Succession};
use crate::prepared::encrypted::{Contents, Secret};
use crate::prepared::kit_history::{KitHistory, Setting};
use crate::prepared::kit_seal::KitSeal;
use crate::prepared::machine_folder::{AccessKey, MemberSecrets};

/// A random account id is at least this, because spreadsheets and YAML drop leading zeros.
const LEAST_ACCOUNT: u64 = 100_000_000_000;

/// Where the secrets come from that the user enters.
pub trait Prompts {
    fn secret(&mut self, prompt: &str) -> Result<Zeroizing<String>>;
    fn new_passphrase(&mut self) -> Result<Zeroizing<String>>;
}

/// The terminal, or else the lines of standard input.
pub struct Terminal;

impl Prompts for Terminal {
    fn secret(&mut self, prompt: &str) -> Result<Zeroizing<String>> {
        prompt::ask_secret(prompt).with_context(|| prompt.trim_end_matches([':', ' ']).to_owned())
    }

    fn new_passphrase(&mut self) -> Result<Zeroizing<String>> {
        if stdin().is_terminal() {
            prompt::eprint_line("Choose a long passphrase. It opens the kit and all your keys.");
        }
        prompt::ask_new_passphrase().context("New passphrase")
    }
}

#[derive(Serialize, Deserialize)]
pub struct Kit {
    pub id: String,
    pub region: String,
    pub machines: Vec<String>,
    pub load_balancer: Option<Endpoint>,
    pub buckets: Buckets,
    #[serde(default)]
    pub protocols: Protocols,
    pub certificates: Certificates,
    pub operator_ca: Authority,
    #[serde(default)]
    succession: Succession,
    /// The setting `tls.renew`. The folders of a kit that began with 0.5.0 do not mention it.
    pub renews: Option<bool>,
    #[serde(default)]
    pub issuers: IssuerPolicy,
    pub member: MemberSecrets,
    #[serde(default)]
    pub history: KitHistory,
    seal_generated_ms: Option<u64>,
    /// Whether the folders turn on the settings with which a cluster maintains itself. This is
    /// false in a kit that began with 0.5.0, and for a drill.
    #[serde(default)]
    pub is_self_maintaining: bool,
    /// Whether the keys of KMIP clients wait for the archive. Release 0.6.0 served KMIP without that.
    #[serde(default)]
    pub archives_before_use: bool,
}

/// What the nodes serve besides AWS's API.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Protocols {
    pub transit: bool,
    pub kmip: bool,
}

#[derive(Default, Serialize, Deserialize)]
pub struct Buckets {
    /// A bucket, or the absolute path of a directory.
    pub backups: Option<String>,
    pub audit: Option<String>,
    pub endpoint: Option<String>,
    pub region: Option<String>,
    pub ca: Option<String>,
    pub access_key: Option<AccessKey>,
    uses_role: bool,
}

#[derive(Serialize, Deserialize)]
pub enum Certificates {
    Issued(Authority),
    Own(OwnCertificates),
}

impl Contents for Kit {
    const LABEL: &str = "KEYSTEAD RECOVERY KIT";

    fn needs_release_0_6(&self) -> bool {
        self.history.mentions_protocols()
            || self.buckets.backup_directory().is_some()
            || !self.succession.is_empty()
            || self.renews.is_some()
            || self.is_self_maintaining
    }

    fn needs_release_0_7(&self) -> bool {
        self.history.mentions_issuer_risks() || self.archives_before_use
    }
}

impl Kit {
    pub fn generate(region: &Region, account: Option<AccountId>) -> Result<Self> {
        let account = match account {
            Some(account) => account.to_string(),
            None => {
                let offset = u64::from_be_bytes(random::bytes()?) % (9 * LEAST_ACCOUNT);
                (LEAST_ACCOUNT + offset).to_string()
            }
        };
        let (id, secret) = access_key::generate()?;
        Ok(Self {
            id: lower_hex(&random::bytes::<8>()?),
            region: region.to_string(),
            machines: Vec::new(),
            load_balancer: None,
            buckets: Buckets::default(),
            protocols: Protocols::default(),
            certificates: Certificates::Issued(Authority::generate_for_nodes()?),
            succession: Succession::default(),
            renews: Some(true),
            issuers: IssuerPolicy::OF_NEW_CLUSTER,
            operator_ca: Authority::generate("operator")?,
            history: KitHistory::default(),
            seal_generated_ms: None,
            is_self_maintaining: true,
            archives_before_use: false,
            member: MemberSecrets {
                seal_file: random_secret(&STANDARD)?,
                join_secret: random_secret(&URL_SAFE_NO_PAD)?,
                account,
                administrator: AccessKey { id: id.to_string(), secret: Secret(secret.to_string()) },
            },
        })
    }

    /// Applies the options that need no prompt, so that a mistake in them shows first.
    pub fn apply(&mut self, arguments: &PrepareArguments) -> Result<()> {
        if arguments.drill.is_some() {
            let is_allowed = arguments.replace.iter().all(|secret| *secret == Replaced::AdminKey);
            ensure!(is_allowed, "with --drill-machine, --replace takes only admin-key");
        }
        let earlier_protocols = self.protocols;
        let earlier_risks = self.issuers.risks();
        arguments.remove.iter().try_for_each(|option| self.remove(*option, arguments))?;
        self.protocols.transit |= arguments.transit;
        self.protocols.kmip |= arguments.kmip;
        self.archives_before_use =
            self.protocols.kmip && (self.archives_before_use || !earlier_protocols.kmip);
        self.issuers.apply(&arguments.issuers);
        // Release 0.5.0 cannot read this entry, so only a kit that uses the options has it.
        if self.protocols != earlier_protocols {
            self.history.record(Setting::Protocols, &serde_json::to_vec(&self.protocols)?);
        }
        // Likewise for release 0.6.0, which would also drop these options from the kit.
        if self.issuers.risks() != earlier_risks {
            self.history.record(Setting::IssuerRisks, &self.issuers.risks().map(u8::from));
        }
        self.apply_machines(arguments)?;
        self.buckets.apply(arguments)?;
        self.apply_member_secrets(arguments)?;
        match &arguments.drill {
            Some(host) => self.reduce_to_drill(host),
            None => self.apply_certificates(arguments),
        }
    }

    pub fn ask_for_access_keys(
        &mut self,
        arguments: &PrepareArguments,
        prompts: &mut dyn Prompts,
    ) -> Result<()> {
        if self.buckets.lacks_access_key() {
            self.buckets.access_key = Some(ask_for_access_key("the buckets", prompts)?);
        }
        if arguments.replace.contains(&Replaced::AdminKey) {
            let key = ask_for_access_key("the administrator", prompts)?;
            ensure!(key.id.parse::<AccessKeyId>().is_ok(), "this is not an access key id");
            self.member.administrator = key;
        }
        Ok(())
    }

    pub fn record_history(&mut self) -> Result<()> {
        let (node_ca, operator_ca) = (self.ca(), self.operator_cas());
        self.history.record(Setting::NodeCa, node_ca.as_bytes());
        self.history.record(Setting::OperatorCa, operator_ca.as_bytes());
        self.history.record(Setting::Buckets, &Zeroizing::new(serde_json::to_vec(&self.buckets)?));
        self.history.record(Setting::LoadBalancer, &serde_json::to_vec(&self.load_balancer)?);
        Ok(())
    }

    pub fn seal(&self) -> Result<KitSeal> {
        let key = self.member.decode_seal_file()?;
        let seal = Seal::from_key(SealKind::File, Vec::new(), key.as_slice().try_into()?)?;
        Ok(KitSeal { id: seal.id().to_owned(), generated_ms: self.seal_generated_ms })
    }

    /// Returns the CAs that clients trust.
    pub fn ca(&self) -> String {
        match &self.certificates {
            Certificates::Issued(ca) => self.succession.node_cas_with(ca.certificate()),
            Certificates::Own(own) => own.ca.clone(),
        }
    }

    pub fn operator_cas(&self) -> String {
        self.succession.operator_cas_with(self.operator_ca.certificate())
    }

    /// Returns the oldest release that can install the machines' folders. `cluster install` began
    /// with 0.5.0.
    pub fn minimum_release(&self) -> &'static str {
        if self.history.mentions_issuer_risks() {
            "0.7.0"
        } else if self.needs_release_0_6() {
            "0.6.0"
        } else {
            "0.5.0"
        }
    }

    /// Returns the CA that gives the machines their issuers, if they renew their certificates.
    pub fn renewing_ca(&self) -> Option<&Authority> {
        match &self.certificates {
            Certificates::Issued(ca) if self.renews == Some(true) => Some(ca),
            _ => None,
        }
    }

    /// Returns a machine's own name, and that of the load balancer.
    pub fn names_of(&self, host: &str) -> Vec<String> {
        let mut names = vec![host.to_owned()];
        names.extend(self.load_balancer.iter().map(|balancer| balancer.host.clone()));
        names.dedup();
        names
    }

    /// Returns a machine's certificate, and the issuer from which it renews that, if it does.
    pub fn certificate_for(&self, host: &str) -> Result<(Identity, Option<Secret>)> {
        let names = self.names_of(host);
        if let Some(ca) = self.renewing_ca() {
            let issuer = ca.issuer_for(&names, self.issuers)?;
            let identity = ca.issue_for_node_through(&issuer, &names)?;
            return Ok((identity, Some(self.issuers.mark(issuer))));
        }
        let identity = match &self.certificates {
            Certificates::Issued(authority) => authority.issue_for_node(&names)?,
            Certificates::Own(own) => own.of_host(host, &names).with_context(|| {
                format!("{host} needs another certificate, which you name with --certificates")
            })?,
        };
        Ok((identity, None))
    }

    fn remove(&mut self, option: Removed, arguments: &PrepareArguments) -> Result<()> {
        let buckets = &mut self.buckets;
        match option {
            Removed::LoadBalancer => {
                clear(&mut self.load_balancer, "load-balancer", arguments.load_balancer.is_some())
            }
            Removed::AutoRenew => {
                ensure!(!arguments.renewal.auto_renew, "use --auto-renew or --remove auto-renew");
                self.renews = Some(false);
                Ok(())
            }
            Removed::PreviousCas => {
                self.succession.forget_previous_cas();
                Ok(())
            }
            Removed::Audit => clear(&mut buckets.audit, "audit", arguments.audit.is_some()),
            Removed::S3Endpoint => {
                clear(&mut buckets.endpoint, "s3-endpoint", arguments.s3_endpoint.is_some())
            }
            Removed::S3Region => {
                clear(&mut buckets.region, "s3-region", arguments.s3_region.is_some())
            }
            Removed::S3Ca => clear(&mut buckets.ca, "s3-ca", arguments.s3_ca.is_some()),
            Removed::Transit => clear(&mut self.protocols.transit, "transit", arguments.transit),
            Removed::Kmip => clear(&mut self.protocols.kmip, "kmip", arguments.kmip),
            Removed::RiskForgedNames => {
                let is_given = arguments.issuers.risk_forged_names;
                clear(&mut self.issuers.risks_forged_names, "risk-forged-names", is_given)
            }
            Removed::RiskForgedAddresses => {
                let is_given = arguments.issuers.risk_forged_addresses;
                clear(&mut self.issuers.risks_forged_addresses, "risk-forged-addresses", is_given)
            }
        }
    }

    fn apply_machines(&mut self, arguments: &PrepareArguments) -> Result<()> {
        if !arguments.machines.is_empty() {
            self.machines.clear();
        }
        for host in arguments.machines.iter().chain(&arguments.add_machine) {
            ensure!(!self.machines.contains(host), "the cluster would have {host} twice");
            self.machines.push(host.clone());
        }
        for host in &self.machines {
            let is_loopback = host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback());
            if is_loopback || host == "localhost" {
                ensure!(self.machines.len() == 1, "the other machines cannot connect to {host}");
            }
        }
        replace_if_given(&mut self.load_balancer, &arguments.load_balancer);
        Ok(())
    }

    fn apply_member_secrets(&mut self, arguments: &PrepareArguments) -> Result<()> {
        if arguments.replace.contains(&Replaced::SealFile) {
            ensure!(arguments.seal_file.is_none(), "use --seal-file or --replace seal-file");
            self.member.seal_file = random_secret(&STANDARD)?;
            self.seal_generated_ms = Some(clock::now().0);
            self.member.join_secret = random_secret(&URL_SAFE_NO_PAD)?;
        }
        if let Some(path) = &arguments.seal_file {
            let seal = file::open_source(path).with_context(|| {
                format!("{} is not a readable seal file of 32 bytes", path.display())
            })?;
            self.member.seal_file = Secret(STANDARD.encode(seal.key().expose()));
            self.seal_generated_ms = None;
        }
        if let Some(path) = &arguments.join_secret {
            let is_token = read_join_credential(path)?.secret.is_token();
            ensure!(!is_token, "{} is a join token, which works only once", path.display());
            let text = String::from_utf8(keystead_files::text::read_raw(path)?);
            self.member.join_secret = Secret(text.context("the join secret must be text")?);
        }
        Ok(())
    }

    fn apply_certificates(&mut self, arguments: &PrepareArguments) -> Result<()> {
        if arguments.replace.contains(&Replaced::OperatorCa) {
            self.operator_ca = Authority::generate("operator")?;
            self.succession.forget_operator_cas();
        }
        if arguments.replace.contains(&Replaced::Ca) {
            ensure!(arguments.certificates.is_none(), "use --certificates or --replace ca");
            self.certificates = Certificates::Issued(Authority::generate_for_nodes()?);
            self.succession.forget_node_cas();
        }
        if let Some(directory) = &arguments.certificates {
            self.certificates =
                Certificates::Own(OwnCertificates::read(directory, &self.machines)?);
            self.succession.forget_node_cas();
        }
        self.apply_renewal(&arguments.renewal)?;
        self.machines.iter().try_for_each(|host| self.certificate_for(host).map(drop))
    }

    fn apply_renewal(&mut self, arguments: &RenewalArguments) -> Result<()> {
        let mut node_ca = match &mut self.certificates {
            Certificates::Issued(authority) => Some(authority),
            Certificates::Own(_) => None,
        };
        if let Some(step) = arguments.successor {
            self.succession.take_step(step, node_ca.as_deref_mut(), &mut self.operator_ca)?;
        }
        arguments.check_handover(node_ca.as_deref(), self.renews == Some(true))?;
        if arguments.auto_renew {
            self.renews = Some(true);
        }
        Ok(())
    }

    /// The drill gets CAs of its own, so that no client of the real cluster trusts its machine.
    fn reduce_to_drill(&mut self, host: &String) -> Result<()> {
        ensure!(
            !self.machines.contains(host),
            "{host} is a member of the cluster, and a drill needs another machine"
        );
        ensure!(
            self.buckets.backups.is_some(),
            "the kit names no bucket to restore; name one with --backups"
        );
        self.id.push_str("-drill");
        self.history = KitHistory::default();
        self.machines = vec![host.clone()];
        self.load_balancer = None;
        self.is_self_maintaining = false;
        self.buckets.audit = None;
        self.certificates = Certificates::Issued(Authority::generate("drill")?);
        self.operator_ca = Authority::generate("drill operator")?;
        (self.succession, self.renews) = (Succession::default(), None);
        Ok(())
    }
}

impl Buckets {
    fn apply(&mut self, arguments: &PrepareArguments) -> Result<()> {
        replace_if_given(&mut self.backups, &arguments.backups);
        replace_if_given(&mut self.audit, &arguments.audit);
        replace_if_given(&mut self.endpoint, &arguments.s3_endpoint);
        replace_if_given(&mut self.region, &arguments.s3_region);
        if let Some(file) = &arguments.s3_ca {
            self.ca = Some(read_ca(file)?);
        }
        if let Some(source) = arguments.s3_credentials {
            self.access_key = None;
            self.uses_role = source == S3Credentials::Role;
        }
        let names_store = self.endpoint.is_some() || self.region.is_some() || self.ca.is_some();
        if names_store || arguments.s3_credentials.is_some() {
            ensure!(self.has_any(), "the options for S3 need a bucket in --backups or --audit");
        }
        if !self.has_any() {
            self.access_key = None;
        }
        Ok(())
    }

    pub fn backup_directory(&self) -> Option<&str> {
        self.backups.as_deref().filter(|place| place.starts_with('/'))
    }

    fn has_any(&self) -> bool {
        (self.backups.is_some() && self.backup_directory().is_none()) || self.audit.is_some()
    }

    fn lacks_access_key(&self) -> bool {
        self.has_any() && self.access_key.is_none() && !self.uses_role
    }
}

fn replace_if_given<T: Clone>(value: &mut Option<T>, given: &Option<T>) {
    if given.is_some() {
        value.clone_from(given);
    }
}

fn clear<T: Default>(value: &mut T, option: &str, is_also_given: bool) -> Result<()> {
    ensure!(!is_also_given, "use --{option} or --remove {option}");
    *value = T::default();
    Ok(())
}

fn random_secret(encoding: &impl Engine) -> Result<Secret> {
    Ok(Secret(encoding.encode(Key32::generate()?.expose())))
}

fn ask_for_access_key(owner: &str, prompts: &mut dyn Prompts) -> Result<AccessKey> {
    let mut ask = |part: &str| {
        let typed = prompts.secret(&format!("{part} for {owner}: "))?;
        let typed = without_mark(&typed).trim();
        ensure!(
            !typed.is_empty() && !typed.contains(char::is_control),
            "the access key for {owner} is empty, or has a control character"
        );
        Ok(typed.to_owned())
    };
    Ok(AccessKey { id: ask("Access key id")?, secret: Secret(ask("Secret access key")?) })
}
