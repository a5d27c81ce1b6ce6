//! Renews the certificate that a node shows to clients and operators.
//!
//! The node cannot write the installed files, so the renewed chain is in its data directory. That
//! chain counts only while the installed one has the same key, names and root.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io};

use keystead_audit::{Event, Parameters};
use keystead_background::{Next, Periodic, repeat};
use keystead_net::certificate_facts::{CertificateFacts, KIT_NODE_CA, machine_time};
use keystead_net::tls::ServedChain;
use keystead_net::validity::Validity;
use keystead_region::clock;
use keystead_region::error::RegionError;
use keystead_region::region::RegionServer;
use keystead_state::View;
use keystead_state::proto::change_renewal::Change;
use keystead_state::proto::{NodeIssuer, WrappedCa};
use keystead_types::UnixMillis;
use zeroize::Zeroizing;

use super::error::RenewalError;
use super::rules::{Rounds, is_due, may_propose, operation, save};
use super::signing::{SigningCa, to_pem};
use crate::cluster::Enrolment;

const RENEWED_FILE: &str = "tls-renewed.crt";
/// Has the issuer with its key, and then the machine's certificate, until the state has the issuer.
const HANDOVER_FILE: &str = "tls-issuer.pem";

type Chain = Vec<CertificateFacts>;

pub struct NodeRenewal {
    data_dir: PathBuf,
    /// The setting `tls.renew`.
    pub is_on: bool,
    /// The listeners that present `tls.certificate`.
    listeners: Vec<ServedChain>,
    renewed: arc_swap::ArcSwap<Chain>,
    is_saved: AtomicBool,
    /// Whether the last round has found no issuer for a certificate from the kit.
    lacks_issuer: AtomicBool,
}

/// Leaves a machine's issuer where its node takes it from. Both texts are PEM.
pub fn hand_over(data_dir: &Path, issuer: &str, certificate: &str) -> io::Result<()> {
    let text = Zeroizing::new([issuer, certificate].join("\n"));
    fs::create_dir_all(data_dir)?;
    keystead_atomic_file::replace(&data_dir.join(HANDOVER_FILE), text.as_bytes())?;
    fs::File::open(data_dir)?.sync_all()
}

/// Returns the file whose chain a node presents: the installed one, or its renewal.
pub fn served_file(installed: &Path, data_dir: &Path) -> PathBuf {
    let file = data_dir.join(RENEWED_FILE);
    let (old, new) = (CertificateFacts::from_file(installed), CertificateFacts::from_file(&file));
    if supersedes(&new, &old, machine_time()) { file } else { installed.to_owned() }
}

struct Renewer<'a> {
    renewal: &'a NodeRenewal,
    region: &'a RegionServer,
    enrolment: &'a Enrolment,
    rounds: Rounds,
}

impl Periodic for Renewer<'_> {
    async fn run_once(&mut self) -> Next {
        if self.renewal.listeners.is_empty() || self.enrolment.was_removed() {
            return Next::Never;
        }
        let result = self.renewal.check(self.region, machine_time()).await;
        self.rounds.end(result)
    }
}

impl NodeRenewal {
    /// Presents an earlier renewal at once, so that a sealed node has it too. It does so even if
    /// renewal is off by now, because the installed certificate may have expired long ago.
    pub fn start(data_dir: &Path, is_on: bool, listeners: Vec<ServedChain>) -> Self {
        let renewed = CertificateFacts::from_file(&data_dir.join(RENEWED_FILE));
        let renewal = Self {
            data_dir: data_dir.to_owned(),
            is_on,
            listeners,
            renewed: arc_swap::ArcSwap::from_pointee(renewed),
            is_saved: AtomicBool::new(true),
            lacks_issuer: AtomicBool::new(false),
        };
        renewal.present(machine_time());
        renewal
    }

    /// Returns the file of the installed certificate.
    pub fn file(&self) -> Option<&Path> {
        self.listeners.first().map(ServedChain::file)
    }

    /// Returns the file of the renewal, if `served` describes the renewed certificate.
    pub fn renewed_file_of(&self, served: &Validity) -> Option<PathBuf> {
        let period = self.renewed.load().first().map(|own| (own.begins, own.expires));
        let is_renewal = !served.is_ca
            && self.file() == Some(served.file.as_path())
            && period == Some((served.begins, served.expires));
        is_renewal.then(|| self.data_dir.join(RENEWED_FILE))
    }

    /// Returns the machine's name, if its certificate comes from a recovery kit.
    pub fn prepared_host(&self) -> Option<String> {
        let installed = self.installed();
        let own = installed.first().filter(|_| is_from_kit(&installed))?;
        own.names.first().cloned()
    }

    /// A node learns when its CA ends from its issuer, which ends with that CA.
    pub fn end_of_ca(&self, view: &View) -> Option<UnixMillis> {
        let issuer = find_issuer(view, &self.installed())?;
        Some(CertificateFacts::parse(&issuer.certificate)?.expires)
    }

    pub fn lacks_issuer(&self) -> bool {
        self.lacks_issuer.load(Ordering::Relaxed)
    }

    pub async fn run(&self, region: &RegionServer, enrolment: &Enrolment) {
        repeat(Renewer { renewal: self, region, enrolment, rounds: Rounds::default() }).await;
    }

    pub(super) async fn check(
        &self,
        region: &RegionServer,
        now: UnixMillis,
    ) -> Result<(), RenewalError> {
        let served = self.present(now);
        if !is_from_kit(&served) || !may_propose(&region.view()) || region.node().leader().is_none()
        {
            return Ok(());
        }
        // A damaged handover must not stop the renewal from an earlier issuer.
        let taken = self.take_handover(region).await;
        let issuer = find_issuer(&region.view(), &served);
        let is_pending = matches!(taken, Err(RenewalError::NotCommitted(_)));
        self.lacks_issuer.store(issuer.is_none() && !is_pending, Ordering::Relaxed);
        if let (true, Some(issuer), Some(own)) = (self.is_on, &issuer, served.first()) {
            self.renew_if_due(region, issuer, own, now).await?;
        }
        if !self.is_saved.load(Ordering::Relaxed) {
            let text = to_pem(&self.renewed.load());
            save(self.data_dir.join(RENEWED_FILE), text.into_bytes()).await?;
            self.is_saved.store(true, Ordering::Relaxed);
        }
        taken
    }

    async fn renew_if_due(
        &self,
        region: &RegionServer,
        issuer: &WrappedCa,
        own: &CertificateFacts,
        now: UnixMillis,
    ) -> Result<(), RenewalError> {
        let ca = CertificateFacts::parse(&issuer.certificate).ok_or(RenewalError::DamagedIssuer)?;
        // A certificate from the future was made while the clock was ahead.
        let is_needed = now < own.begins || (is_due(own, now) && own.expires < ca.expires);
        if !is_needed || !ca.is_valid_at(now) {
            return Ok(());
        }
        let chain = SigningCa::decrypt(region, issuer)?.renew_for_node(own, now)?;
        let expires = chain.first().map(|new| new.expires.to_string());
        let details = Parameters::new().text_list("names", &own.names).text("expires", &expires);
        let event = Event::of_node("RenewNodeCertificate", region.name(), clock::now(), details);
        // A machine that does not know of its removal fails here.
        region.replicate(event).await.map_err(RegionError::from)?;
        // Memory comes before the disk, so that a full disk does not keep clients out.
        self.renewed.store(chain.into());
        self.is_saved.store(false, Ordering::Relaxed);
        self.present(now);
        tracing::info!(expires = expires.as_deref(), "TLS certificate renewed");
        Ok(())
    }

    async fn take_handover(&self, region: &RegionServer) -> Result<(), RenewalError> {
        let path = self.data_dir.join(HANDOVER_FILE);
        let failed = |cause| RenewalError::Io { path: path.clone(), cause };
        let text = match tokio::fs::read(&path).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            read => Zeroizing::new(read.map_err(failed)?),
        };
        let issuer = SigningCa::from_pem(&text)?;
        let own = CertificateFacts::from_pem(&text).into_iter().nth(1);
        let new = NodeIssuer {
            root: issuer.certificate.issuer.clone(),
            names: own.ok_or(RenewalError::DamagedIssuer)?.names,
            ca: Some(issuer.encrypt(region)?),
        };
        let is_known = region.view().operators().renewal().node_issuers.iter().any(|old| {
            let certificate = old.ca.as_ref().map(|ca| ca.certificate.as_slice());
            old.names == new.names && certificate == Some(&issuer.certificate.der[..])
        });
        if !is_known {
            region.propose_system_checked(operation(Change::AddNodeIssuer(new))).await?;
        }
        // Another installation may have replaced the file meanwhile.
        let present = Zeroizing::new(tokio::fs::read(&path).await.map_err(failed)?);
        if present == text {
            tokio::fs::remove_file(&path).await.map_err(failed)?;
        }
        Ok(())
    }

    fn installed(&self) -> Chain {
        self.listeners.first().map(ServedChain::installed).unwrap_or_default()
    }

    /// Lets the listeners present the better of the two chains, and returns it.
    pub(super) fn present(&self, now: UnixMillis) -> Chain {
        let (installed, renewed) = (self.installed(), self.renewed.load_full());
        let better: &Chain =
            if supersedes(&renewed, &installed, now) { &renewed } else { &installed };
        for listener in &self.listeners {
            listener.present(&installed, better);
        }
        better.clone()
    }
}

fn root_of(chain: &[CertificateFacts]) -> &str {
    chain.last().map_or("", |last| last.issuer.as_str())
}

fn is_from_kit(chain: &[CertificateFacts]) -> bool {
    root_of(chain).starts_with(KIT_NODE_CA)
}

fn supersedes(
    renewed: &[CertificateFacts],
    installed: &[CertificateFacts],
    now: UnixMillis,
) -> bool {
    let ([new, _issuer], [old, ..]) = (renewed, installed) else { return false };
    new.public_key == old.public_key
        && new.names == old.names
        && root_of(renewed) == root_of(installed)
        && (new.is_valid_at(now), new.expires) > (old.is_valid_at(now), old.expires)
}

fn find_issuer(view: &View, chain: &[CertificateFacts]) -> Option<WrappedCa> {
    let (own, root) = (chain.first()?, root_of(chain));
    let mut issuers = view.operators().renewal().node_issuers.iter();
    issuers.find(|issuer| issuer.root == root && issuer.names == own.names)?.ca.clone()
}
