//! The certificate that a command enrols: a new one, or an appliance's own.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use keystead_aws_client::transport::ca_bundle_path;
use keystead_aws_client::{Client, json_string_field, may_be_done};
use keystead_cluster_client::stored_keys as api;
use keystead_kmip::certificate::{issue, issue_chain, new_key, parse_fingerprint, subject_named};
use keystead_net::pinned_certificates::describe;
use keystead_region::clock;
use keystead_review_api::stored_keys::EnrolKmipCertificate;
use keystead_terminal::output::print_escaped;
use keystead_terminal::prompt::{eprint_line, warn};
use keystead_types::lower_hex;
use serde_json::{Value, json};

use super::signing_request;
use crate::arguments::certificate_file;

#[derive(Args)]
pub(super) struct CertificateArguments {
    /// Enrol the client's own certificate, in PEM or DER, and issue none.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["fingerprint", "out", "days"])]
    certificate: Option<PathBuf>,
    /// Enrol the certificate with this SHA-256 fingerprint; alerts know its expiry only after the client has connected.
    #[arg(long, value_name = "HEX", value_parser = parse_fingerprint, conflicts_with_all = ["out", "days"])]
    fingerprint: Option<[u8; 32]>,
    /// Issue the certificate for this signing request, in PEM or DER; implies --chain.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["certificate", "fingerprint"])]
    csr: Option<PathBuf>,
    /// Give the certificate an issuer, and add that to ca.pem; TrueNAS needs this.
    #[arg(long, conflicts_with_all = ["certificate", "fingerprint"])]
    chain: bool,
    /// New folder for the certificate and its private key; default: kmip-NAME.
    #[arg(long, value_name = "PATH")]
    out: Option<PathBuf>,
    /// Days for which the new certificate is valid.
    #[arg(long, default_value_t = 1095, value_parser = clap::value_parser!(u32).range(1..=3650))]
    days: u32,
}

pub(super) struct ClientCertificate {
    /// It lacks the role and the key.
    input: EnrolKmipCertificate,
    /// The files of a certificate that this command has issued.
    folder: Option<NewFolder>,
}

impl ClientCertificate {
    /// Writes all files first, so that a bad path changes nothing.
    pub fn prepare(name: &str, arguments: &CertificateArguments) -> Result<Self> {
        let (mut input, mut folder) = (EnrolKmipCertificate::default(), None);
        if let Some(fingerprint) = arguments.fingerprint {
            input.fingerprint = lower_hex(&fingerprint);
        } else if let Some(path) = &arguments.certificate {
            input.certificate =
                STANDARD.encode(read(path).with_context(|| format!("read {}", path.display()))?);
        } else {
            let path = arguments.out.clone().unwrap_or_else(|| format!("kmip-{name}").into());
            let new = folder.insert(NewFolder::create(path)?);
            input.certificate = STANDARD.encode(issue_into(new, name, arguments)?);
        }
        Ok(Self { input, folder })
    }

    /// Returns the result that `--json` prints.
    pub async fn enrol(self, client: &Client, role: &str, key_arn: &str) -> Result<Value> {
        let input = EnrolKmipCertificate {
            role_name: role.to_owned(),
            key_arn: key_arn.to_owned(),
            ..self.input
        };
        let answer = api::change(client, &input).await;
        let folder = self
            .folder
            .filter(|_| answer.as_ref().map_or_else(may_be_done, |_| true))
            .map(NewFolder::keep);
        let answer = answer?;
        let fingerprint = json_string_field(&answer, "Fingerprint");
        eprint_line(&format!("Enrolled the certificate {fingerprint}."));
        if answer["IsServed"] != true {
            warn([
                "this node has no KMIP listener for the account; set kmip.listen and kmip.account",
            ]);
        }
        let files = Vec::from_iter(folder.iter().flatten().map(|file| file.display().to_string()));
        files.iter().try_for_each(|file| print_escaped(file))?;
        Ok(json!({ "Role": role, "KeyArn": key_arn, "Fingerprint": fingerprint, "Files": files }))
    }
}

/// Writes the files of a new certificate, and returns it in DER.
fn issue_into(
    folder: &mut NewFolder,
    name: &str,
    arguments: &CertificateArguments,
) -> Result<Vec<u8>> {
    let chain = if let Some(path) = &arguments.csr {
        let (subject, key) =
            signing_request::read(path).with_context(|| format!("read {}", path.display()))?;
        let chain = issue_chain(subject, &key, arguments.days)?;
        folder.write("client.pem", chain.certificate.pem().as_bytes())?;
        chain
    } else if arguments.chain {
        let key = new_key()?;
        let chain = issue_chain(subject_named(name), &key, arguments.days)?;
        folder.write_identity(&chain.certificate.pem(), &key.serialize_pem())?;
        chain
    } else {
        let issued = issue(name, arguments.days)?;
        folder.write_identity(&issued.certificate, &issued.key)?;
        folder.write_cas(None)?;
        return Ok(issued.der);
    };
    folder.write("issuer.pem", chain.issuer_pem.as_bytes())?;
    folder.write_cas(Some(&chain.issuer_pem))?;
    Ok(chain.certificate.der().to_vec())
}

/// Returns a certificate that can be enrolled.
fn read(path: &Path) -> Result<Vec<u8>> {
    let der = certificate_file::read_of_client(path)?;
    let described = describe(&der).context("the certificate cannot be read")?;
    ensure!(
        described.expires > clock::now(),
        "the certificate has expired at {}",
        described.expires
    );
    if described.is_ca {
        warn([
            "this is the certificate of a CA. Only its own holder gets in, and none of those whom it has certified",
        ]);
    }
    Ok(der)
}

/// A folder that this command has created. Unless it is kept, its files are removed again.
struct NewFolder {
    path: PathBuf,
    files: Vec<PathBuf>,
}

impl NewFolder {
    fn create(path: PathBuf) -> Result<Self> {
        std::fs::create_dir(&path).with_context(|| {
            format!("create the folder {}; --out names another", path.display())
        })?;
        Ok(Self { path, files: Vec::new() })
    }

    fn write(&mut self, name: &str, contents: &[u8]) -> Result<()> {
        let file = self.path.join(name);
        self.files.push(file.clone());
        std::fs::write(&file, contents).with_context(|| format!("write {}", file.display()))
    }

    fn write_identity(&mut self, certificate: &str, key: &str) -> Result<()> {
        self.write("client.pem", certificate.as_bytes())?;
        self.write("client-key.pem", key.as_bytes())?;
        self.write("client-with-key.pem", [certificate, key].concat().as_bytes())
    }

    /// TrueNAS checks both the node and its own certificate against this one file.
    fn write_cas(&mut self, issuer: Option<&str>) -> Result<()> {
        let Some(path) = ca_bundle_path()? else { return Ok(()) };
        let mut cas = keystead_files::text::read_raw(&path)
            .with_context(|| format!("read {}", path.display()))?;
        if let Some(issuer) = issuer {
            cas = keystead_files::text::decode(cas)?;
            cas.push(b'\n');
            cas.extend_from_slice(issuer.as_bytes());
        }
        self.write("ca.pem", &cas)
    }

    /// Returns the files.
    fn keep(mut self) -> Vec<PathBuf> {
        std::mem::take(&mut self.files)
    }
}

impl Drop for NewFolder {
    fn drop(&mut self) {
        self.files.iter().for_each(|file| drop(std::fs::remove_file(file)));
        // This fails for a folder that is kept, because it has files.
        let _ = std::fs::remove_dir(&self.path);
    }
}
