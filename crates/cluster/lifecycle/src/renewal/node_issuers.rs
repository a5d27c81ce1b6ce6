//! Takes a machine's issuer from `cluster install`, and keeps it encrypted.
//!
//! ```text
//! tls-issuer.pem ─► tls-issuer.enc, which healing and recovery leave in place
//!               └─► the state, in a cluster whose kit is from 0.6.0
//! ```

use std::path::Path;
use std::{fs, io};

use keystead_audit::{Event, Parameters};
use keystead_crypto::envelope;
use keystead_crypto::keyring::Purpose;
use keystead_net::certificate_facts::CertificateFacts;
use keystead_region::clock;
use keystead_region::error::RegionError;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::change_renewal::Change;
use keystead_state_machine::proto::{DropNodeIssuers, NodeIssuer};
use zeroize::Zeroizing;

use super::error::RenewalError;
use super::proof::{check_issuer, check_new, root_of};
use super::rules::{operation, save};
use super::signing::SigningCa;

/// Has the issuer with its key, and then the machine's chain, until the node has encrypted them.
pub(super) const HANDOVER_FILE: &str = "tls-issuer.pem";
/// Has the text of the handover, encrypted under the root key.
pub(super) const LOCAL_FILE: &str = "tls-issuer.enc";
/// The associated data of that file. It must not be a valid access key id.
const LOCAL_FILE_AAD: &[u8] = b"local issuer";
/// Begins the PEM text of an issuer that must not enter the state. Release 0.6.0 skips this line.
pub const LOCAL_ISSUER_MARK: &str = "This issuer stays on its machine.\n";

/// Leaves a machine's issuer where its node takes it from. Both texts are PEM.
pub fn hand_over(data_dir: &Path, issuer: &str, certificate: &str) -> io::Result<()> {
    let text = Zeroizing::new([issuer, certificate].join("\n"));
    fs::create_dir_all(data_dir)?;
    keystead_files::atomic::replace(&data_dir.join(HANDOVER_FILE), text.as_bytes())?;
    fs::File::open(data_dir)?.sync_all()
}

/// An issuer, and the certificates that it is meant to renew.
pub(super) struct MachineIssuer {
    pub ca: SigningCa,
    /// Whether it comes from this machine's file, and not from the state.
    pub is_local: bool,
    root: String,
    names: Vec<String>,
}

impl MachineIssuer {
    /// Returns the issuer that can renew the installed chain.
    pub async fn find(
        region: &RegionServer,
        data_dir: &Path,
        installed: &[CertificateFacts],
    ) -> Option<Self> {
        let local = Self::from_file(region, data_dir).await;
        let local = local.filter(|issuer| issuer.suits(installed));
        local.or_else(|| Self::from_state(region, installed))
    }

    async fn from_file(region: &RegionServer, data_dir: &Path) -> Option<Self> {
        let encrypted = tokio::fs::read(data_dir.join(LOCAL_FILE)).await.ok()?;
        let text = decrypt(region, &encrypted)?;
        Some(Self::from_handover(&text).ok()?.0)
    }

    fn from_state(region: &RegionServer, installed: &[CertificateFacts]) -> Option<Self> {
        let view = region.view();
        let names = &installed.first()?.names;
        let mut all = view.operators().renewal().node_issuers.iter();
        let stored =
            all.find(|issuer| issuer.root == root_of(installed) && issuer.names == *names)?;
        let ca = SigningCa::decrypt(region, stored.ca.as_ref()?).ok()?;
        let issuer = Self { ca, is_local: false, root: stored.root.clone(), names: names.clone() };
        issuer.suits(installed).then_some(issuer)
    }

    /// Also returns the chain that was installed together with the issuer.
    fn from_handover(text: &[u8]) -> Result<(Self, Vec<CertificateFacts>), RenewalError> {
        let ca = SigningCa::from_pem(text)?;
        let chain = Vec::from_iter(CertificateFacts::from_pem(text).into_iter().skip(1));
        let names = chain.first().ok_or(RenewalError::DamagedIssuer)?.names.clone();
        let root = ca.certificate.issuer.clone();
        Ok((Self { ca, is_local: true, root, names }, chain))
    }

    /// An issuer with other limits than the installed one could lock clients out.
    fn suits(&self, installed: &[CertificateFacts]) -> bool {
        let [own, issuers @ ..] = installed else { return false };
        let limits = &self.ca.certificate.name_constraints;
        // An operator may have appended the root.
        let mut intermediates = issuers.iter().filter(|issuer| issuer.subject != issuer.issuer);
        self.root == root_of(installed)
            && self.names == own.names
            && intermediates.all(|issuer| issuer.name_constraints == *limits)
    }

    /// Makes a certificate on trial, so that a damaged issuer never replaces one that works.
    fn prove(&self, chain: &[CertificateFacts]) -> Result<(), RenewalError> {
        let own = chain.first().ok_or(RenewalError::DamagedIssuer)?;
        let time = self.ca.certificate.begins;
        let trial = self.ca.renew_for_node(own, time, time)?;
        check_issuer(&trial, chain)?;
        Ok(check_new(&trial, chain, time)?)
    }

    async fn add_to_state(&self, region: &RegionServer) -> Result<(), RenewalError> {
        let is_known = region.view().operators().renewal().node_issuers.iter().any(|old| {
            let certificate = old.ca.as_ref().map(|ca| ca.certificate.as_slice());
            old.names == self.names && certificate == Some(&self.ca.certificate.der[..])
        });
        if is_known {
            return Ok(());
        }
        let new = NodeIssuer {
            root: self.root.clone(),
            names: self.names.clone(),
            ca: Some(self.ca.encrypt(region)?),
        };
        Ok(region.propose_system_checked(operation(Change::AddNodeIssuer(new))).await?)
    }

    /// The audit record is the same as for an issuer in the state.
    async fn announce(&self, region: &RegionServer) -> Result<(), RenewalError> {
        let details =
            Parameters::new().text_if_any("ca", &self.root).text_list("names", &self.names);
        let event = Event::of_node("AddNodeIssuer", region.name(), clock::now(), details);
        Ok(region.replicate(event).await.map_err(RegionError::from)?)
    }
}

/// Encrypts the issuer that an installation has left, if there is one.
pub(super) async fn take_handover(
    region: &RegionServer,
    data_dir: &Path,
) -> Result<(), RenewalError> {
    let path = data_dir.join(HANDOVER_FILE);
    let failed = |cause| RenewalError::Io { path: path.clone(), cause };
    let text = match tokio::fs::read(&path).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        read => Zeroizing::new(read.map_err(failed)?),
    };
    let (issuer, chain) = MachineIssuer::from_handover(&text)?;
    issuer.prove(&chain)?;
    // Once a member keeps its own issuer, no folder from an older kit puts one into the state again.
    let has_local_issuers = !region.view().operators().renewal().node_certificates.is_empty();
    if has_local_issuers || text.starts_with(LOCAL_ISSUER_MARK.as_bytes()) {
        save_locally(region, data_dir, &text).await?;
        issuer.announce(region).await?;
    } else {
        issuer.add_to_state(region).await?;
    }
    // Another installation may have replaced the file meanwhile.
    let present = Zeroizing::new(tokio::fs::read(&path).await.map_err(failed)?);
    if present == text {
        tokio::fs::remove_file(&path).await.map_err(failed)?;
    }
    Ok(())
}

/// Encrypts the machine's file again if the root key was rotated, so that no earlier one opens it.
pub(super) async fn follow_root_key(
    region: &RegionServer,
    data_dir: &Path,
) -> Result<(), RenewalError> {
    let encrypted = tokio::fs::read(data_dir.join(LOCAL_FILE)).await.unwrap_or_default();
    if envelope::epoch(&encrypted).is_ok_and(|epoch| epoch < region.keyring().root_epoch())
        && let Some(text) = decrypt(region, &encrypted)
    {
        save_locally(region, data_dir, &text).await?;
    }
    Ok(())
}

/// Takes this machine's issuers out of the state, and those of machines that are no members.
pub(super) async fn drop_from_state(
    region: &RegionServer,
    own_host: &str,
) -> Result<(), RenewalError> {
    let view = region.view();
    let stored = &view.operators().renewal().node_issuers;
    if stored.is_empty() {
        return Ok(());
    }
    let members = region.node().status().members;
    let is_member = |host: &str| {
        members.iter().map(|status| &status.member).any(|member| {
            let address = member.address.rsplit_once(':').map(|(host, _port)| host);
            member.name == host || address == Some(host)
        })
    };
    let hosts = stored.iter().filter_map(|issuer| issuer.names.first().cloned());
    let hosts = Vec::from_iter(hosts.filter(|host| host == own_host || !is_member(host)));
    if !hosts.is_empty() {
        let change = Change::DropNodeIssuers(DropNodeIssuers { hosts });
        region.propose_system_checked(operation(change)).await?;
    }
    Ok(())
}

async fn save_locally(
    region: &RegionServer,
    data_dir: &Path,
    text: &[u8],
) -> Result<(), RenewalError> {
    let encrypted = region.keyring().encrypt_value(Purpose::Credential, LOCAL_FILE_AAD, text)?;
    save(data_dir.join(LOCAL_FILE), encrypted).await
}

fn decrypt(region: &RegionServer, encrypted: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    region.keyring().decrypt_value(Purpose::Credential, LOCAL_FILE_AAD, encrypted).ok()
}
