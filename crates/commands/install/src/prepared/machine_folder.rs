//! The folder for one machine. Its configuration and certificate are in clear, and all else is in
//! one encrypted file. So a copy that is left on a laptop or in a home directory opens nothing.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::certificates;
use super::encrypted::{self, Contents, Secret};
use super::kit_history::KitHistory;
use super::kit_seal::KitSeal;

pub const CONFIG_FILE: &str = "keystead.toml";
pub const CERTIFICATE_FILE: &str = "tls.crt";
pub const SECRETS_FILE: &str = "secrets.enc";
/// The IAM user with which a new cluster begins.
pub const ADMINISTRATOR: &str = "admin";

#[derive(Clone, Serialize, Deserialize)]
pub struct AccessKey {
    pub id: String,
    pub secret: Secret,
}

#[derive(Serialize, Deserialize)]
pub struct MachineSecrets {
    /// The id of the recovery kit. All later kits and folders of a cluster keep it.
    pub kit_id: String,
    pub host: String,
    /// All machines of the kit; empty for a drill, and in a folder of 0.5.0.
    #[serde(default)]
    pub machines: Vec<String>,
    /// The directory to which the node copies its backups, if they go to no bucket.
    pub backup_directory: Option<String>,
    pub prepared_ms: u64,
    /// Whether the folder was written with `--kit`, so that its cluster may exist already.
    pub is_from_kit: bool,
    pub history: KitHistory,
    pub seal: KitSeal,
    /// The digest of the configuration as it was generated, before any edit.
    pub config_digest: String,
    pub node_ca: String,
    pub tls_key: Secret,
    /// The certificate and the key of the CA from which the node renews, in PEM.
    pub issuer: Option<Secret>,
    pub operator_ca: String,
    pub s3_ca: Option<String>,
    /// The variables of the service, such as the access key for S3.
    pub variables: BTreeMap<String, Secret>,
    pub role: Role,
}

#[derive(Serialize, Deserialize)]
pub enum Role {
    Member(MemberSecrets),
    /// A drill gets no secret with which it could join the real cluster.
    Drill {
        backups: String,
    },
}

#[derive(Clone, Serialize, Deserialize)]
pub struct MemberSecrets {
    /// In base64.
    pub seal_file: Secret,
    pub join_secret: Secret,
    pub account: String,
    pub administrator: AccessKey,
}

impl MemberSecrets {
    pub fn decode_seal_file(&self) -> Result<Zeroizing<Vec<u8>>> {
        // The decoder's error would quote a character of the key.
        let bytes = STANDARD.decode(&self.seal_file.0).ok();
        bytes.map(Zeroizing::new).context("the seal in the kit is not base64")
    }
}

impl Contents for MachineSecrets {
    const LABEL: &str = "KEYSTEAD MACHINE SECRETS";

    fn needs_release_0_6(&self) -> bool {
        self.history.mentions_protocols() || self.backup_directory.is_some()
    }

    fn needs_release_0_7(&self) -> bool {
        self.history.mentions_issuer_risks()
    }
}

pub struct MachineFolder {
    pub config: String,
    pub certificate: String,
    pub secrets: MachineSecrets,
    pub passphrase: Zeroizing<String>,
}

impl MachineFolder {
    pub fn read(path: &Path, ask: impl FnOnce(&str) -> Result<Zeroizing<String>>) -> Result<Self> {
        ensure!(
            path.join(SECRETS_FILE).exists(),
            "{} is not a machine's folder, because it has no {SECRETS_FILE}; name one of the \
             folders that `keystead cluster prepare` wrote into `machines`",
            path.display()
        );
        let read = |name: &str| {
            let file = path.join(name);
            keystead_files::text::read(&file).with_context(|| format!("read {}", file.display()))
        };
        let config = read(CONFIG_FILE)?;
        let certificate = read(CERTIFICATE_FILE)?;
        let opened = encrypted::read(&path.join(SECRETS_FILE), ask)?;
        let mut folder =
            Self { config, certificate, secrets: opened.contents, passphrase: opened.passphrase };
        if let Some(issuer) = &folder.secrets.issuer {
            certificates::renew_if_expired(
                &mut folder.certificate,
                &issuer.0,
                &folder.secrets.node_ca,
            )?;
        }
        folder.check_certificate().context(
            "the folder's tls.crt cannot be used. Copy the whole folder again, or write a new one \
             with `keystead cluster prepare NEW-DIR --kit FILE`",
        )?;
        Ok(folder)
    }

    fn check_certificate(&self) -> Result<()> {
        let MachineSecrets { host, node_ca, tls_key, .. } = &self.secrets;
        certificates::verify(&self.certificate, node_ca, std::slice::from_ref(host))?;
        certificates::ensure_key_matches(&self.certificate, &tls_key.0)
    }
}
