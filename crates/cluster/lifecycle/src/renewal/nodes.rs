//! Renews the certificate that a node shows to clients and operators.
//!
//! The node cannot write the installed files, so the renewed chain is in its data directory. That
//! chain counts only while the installed one has the same key, names and root.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use arc_swap::ArcSwap;
use keystead_audit::{Event, Parameters};
use keystead_background::{Next, Periodic, repeat};
use keystead_net::certificate_facts::{CertificateFacts, KIT_NODE_CA, machine_time};
use keystead_net::tls::ServedChain;
use keystead_net::validity::Validity;
use keystead_region::clock;
use keystead_region::error::RegionError;
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::NodeCertificate;
use keystead_state_machine::proto::change_renewal::Change;
use keystead_state_machine::{LOCAL_ISSUERS_VERSION, View};
use keystead_types::UnixMillis;
use parking_lot::Mutex;

use super::error::RenewalError;
use super::node_issuers::{MachineIssuer, drop_from_state, follow_root_key, take_handover};
use super::proof::{
    Flaw, check_fit, check_issuer, check_new, check_signature, is_damaged_copy, root_of,
};
use super::renewed_file;
use super::rules::{Rounds, is_due, lasts_too_long, may_propose, operation};
use super::signing::SigningCa;
use crate::cluster::Enrolment;

type Chain = Vec<CertificateFacts>;

pub struct NodeRenewal {
    data_dir: PathBuf,
    /// The setting `tls.renew`.
    pub is_on: bool,
    /// The listeners that present `tls.certificate`.
    listeners: Vec<ServedChain>,
    /// Empty, or a chain whose signature is proved.
    renewed: ArcSwap<Chain>,
    /// What this process has last put into the state.
    recorded: Mutex<Option<NodeCertificate>>,
    status: Mutex<RenewalStatus>,
}

/// What the last rounds have found.
#[derive(Clone, Default)]
pub struct RenewalStatus {
    /// The certificate of the node's issuer, which ends with the kit's CA.
    pub issuer: Option<CertificateFacts>,
    /// Whether the certificate is from the kit, and the node is sure that it has no issuer for it.
    pub lacks_issuer: bool,
    /// Why an issuer makes no certificate that passes the proof.
    pub failure: Option<String>,
}

/// Returns the file whose chain a node presents: the installed one, or its renewal.
pub fn served_file(installed: &Path, data_dir: &Path) -> PathBuf {
    let installed_chain = CertificateFacts::from_file(installed);
    let renewed = renewed_file::read(data_dir, &installed_chain).unwrap_or_default();
    if supersedes(&renewed, &installed_chain, machine_time()) {
        return renewed_file::path(data_dir);
    }
    installed.to_owned()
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
        let installed = listeners.first().map(ServedChain::installed).unwrap_or_default();
        let renewed =
            renewed_file::read(data_dir, &installed).inspect_err(|flaw| warn_of_damage(*flaw));
        let renewal = Self {
            data_dir: data_dir.to_owned(),
            is_on,
            listeners,
            renewed: ArcSwap::from_pointee(renewed.unwrap_or_default()),
            recorded: Mutex::default(),
            status: Mutex::default(),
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
        is_renewal.then(|| renewed_file::path(&self.data_dir))
    }

    /// Returns the machine's name, if its certificate comes from a recovery kit.
    pub fn prepared_host(&self) -> Option<String> {
        host_of(&self.installed()).map(str::to_owned)
    }

    pub fn status(&self) -> RenewalStatus {
        self.status.lock().clone()
    }

    pub async fn run(&self, region: &RegionServer, enrolment: &Enrolment) {
        repeat(Renewer { renewal: self, region, enrolment, rounds: Rounds::default() }).await;
    }

    pub(super) async fn check(
        &self,
        region: &RegionServer,
        now: UnixMillis,
    ) -> Result<(), RenewalError> {
        let installed = self.installed();
        let Some(host) = host_of(&installed) else {
            *self.status.lock() = RenewalStatus::default();
            return Ok(());
        };
        let can_propose = may_propose(&region.view()) && region.node().leader().is_some();
        // A damaged handover must not stop the renewal from an earlier issuer.
        let taken = if can_propose { take_handover(region, &self.data_dir).await } else { Ok(()) };
        let issuer = MachineIssuer::find(region, &self.data_dir, &installed).await;
        self.status.lock().issuer = issuer.as_ref().map(|issuer| issuer.ca.certificate.clone());
        if let Some(issuer) = &issuer {
            self.discard_if_damaged(&issuer.ca.certificate);
        }
        self.adopt_recorded(&region.view(), host, &installed);
        let served = self.present(now);
        if !can_propose {
            return Ok(());
        }

        let renewed = match &issuer {
            Some(issuer) if self.is_on && self.is_needed(region, &issuer.ca, &served, now) => {
                self.renew(region, &issuer.ca, &served, now).await
            }
            _ => Ok(()),
        };
        self.report(issuer.is_some(), &taken, &renewed);
        let saved = self.save(&installed).await;
        let tidied = match &issuer {
            Some(issuer) if issuer.is_local => self.tend_local_issuer(region, host, now).await,
            _ => Ok(()),
        };
        renewed.and(saved).and(taken).and(tidied)
    }

    fn is_needed(
        &self,
        region: &RegionServer,
        issuer: &SigningCa,
        served: &[CertificateFacts],
        now: UnixMillis,
    ) -> bool {
        let Some(own) = served.first() else { return false };
        let ca = &issuer.certificate;
        // A clock that is behind must neither shorten a certificate nor bring an expired one back.
        let latest = now.max(region.view().certain_clock());
        // A clock that was ahead has made such a renewal.
        let is_too_long =
            self.renewed.load().first() == Some(own) && lasts_too_long(own.expires, latest);
        let can_last_longer = is_due(own, latest) && own.expires < ca.expires;
        let is_damaged = served.get(1).is_some_and(|issuer| is_damaged_copy(issuer, ca));
        ca.is_valid_at(now) && (now < own.begins || is_damaged || is_too_long || can_last_longer)
    }

    async fn renew(
        &self,
        region: &RegionServer,
        issuer: &SigningCa,
        served: &[CertificateFacts],
        now: UnixMillis,
    ) -> Result<(), RenewalError> {
        let own = served.first().ok_or(Flaw::Shape)?;
        let chain = issuer.renew_for_node(own, now, region.view().certain_clock())?;
        check_new(&chain, served, now)?;
        let expires = chain.first().map(|new| new.expires.to_string());
        let details = Parameters::new().text_list("names", &own.names).text("expires", &expires);
        let event = Event::of_node("RenewNodeCertificate", region.name(), clock::now(), details);
        // A machine that does not know of its removal fails here.
        region.replicate(event).await.map_err(RegionError::from)?;
        // Memory comes before the disk, so that a full disk does not keep clients out.
        self.renewed.store(chain.into());
        self.present(now);
        tracing::info!(expires = expires.as_deref(), "TLS certificate renewed");
        Ok(())
    }

    /// A lost majority and a full disk have conditions of their own, so they are no failure here.
    fn report(
        &self,
        has_issuer: bool,
        taken: &Result<(), RenewalError>,
        renewed: &Result<(), RenewalError>,
    ) {
        let is_pending = matches!(taken, Err(RenewalError::NotCommitted(_)));
        let mut errors = [renewed, taken].into_iter().filter_map(|result| result.as_ref().err());
        let failure = errors.find(|error| {
            !matches!(error, RenewalError::NotCommitted(_) | RenewalError::Io { .. })
        });
        let mut status = self.status.lock();
        status.lacks_issuer = !has_issuer && !is_pending;
        status.failure = failure.map(ToString::to_string);
    }

    async fn save(&self, installed: &[CertificateFacts]) -> Result<(), RenewalError> {
        let renewed = self.renewed.load_full();
        if check_fit(&renewed, installed).is_err() {
            return Ok(());
        }
        renewed_file::keep(&self.data_dir, &renewed).await
    }

    /// The state gets the machine's public chain, and loses its issuers.
    async fn tend_local_issuer(
        &self,
        region: &RegionServer,
        host: &str,
        now: UnixMillis,
    ) -> Result<(), RenewalError> {
        if region.view().cluster_version() >= LOCAL_ISSUERS_VERSION {
            self.record(region, host, &self.present(now)).await?;
            drop_from_state(region, host).await?;
        }
        follow_root_key(region, &self.data_dir).await
    }

    async fn record(
        &self,
        region: &RegionServer,
        host: &str,
        served: &[CertificateFacts],
    ) -> Result<(), RenewalError> {
        let chain = served.iter().map(|certificate| certificate.der.to_vec()).collect();
        let new = NodeCertificate { host: host.to_owned(), chain };
        // Two machines with one name must not take turns in replacing the record.
        let was_recorded = self.recorded.lock().as_ref() == Some(&new);
        if was_recorded || region.view().operators().renewal().node_certificates.contains(&new) {
            return Ok(());
        }
        let change = Change::RecordNodeCertificate(new.clone());
        region.propose_system_checked(operation(change)).await?;
        *self.recorded.lock() = Some(new);
        Ok(())
    }

    /// A machine that has lost its data directory has no issuer, and its installed certificate may
    /// have expired. The node serves its last renewal until an operator installs a folder.
    fn adopt_recorded(&self, view: &View, host: &str, installed: &[CertificateFacts]) {
        if check_fit(&self.renewed.load(), installed).is_ok() {
            return;
        }
        let mut all = view.operators().renewal().node_certificates.iter();
        let Some(recorded) = all.find(|record| record.host == host) else { return };
        let chain = recorded.chain.iter().filter_map(|der| CertificateFacts::parse(der));
        let chain = Vec::from_iter(chain);
        if chain != installed
            && check_fit(&chain, installed).is_ok()
            && check_issuer(&chain, installed).is_ok()
            && check_signature(&chain).is_ok()
        {
            self.renewed.store(chain.into());
        }
    }

    /// A file of 0.6.0 has no checksum, so damage to its issuer shows only beside the genuine one.
    fn discard_if_damaged(&self, genuine: &CertificateFacts) {
        if self.renewed.load().get(1).is_some_and(|issuer| is_damaged_copy(issuer, genuine)) {
            warn_of_damage(Flaw::Issuer);
            self.renewed.store(Arc::default());
        }
    }

    fn installed(&self) -> Chain {
        self.listeners.first().map(ServedChain::installed).unwrap_or_default()
    }

    /// Lets the listeners present the better of the two chains, and returns it.
    pub(super) fn present(&self, now: UnixMillis) -> Chain {
        let installed = self.installed();
        let renewed = self.renewed.load_full();
        let better: &Chain =
            if supersedes(&renewed, &installed, now) { &renewed } else { &installed };
        for listener in &self.listeners {
            listener.present(&installed, better);
        }
        better.clone()
    }
}

fn warn_of_damage(flaw: Flaw) {
    tracing::warn!(%flaw, "the renewed TLS certificate is damaged, and is not used");
}

fn host_of(installed: &[CertificateFacts]) -> Option<&str> {
    let own = installed.first().filter(|_| root_of(installed).starts_with(KIT_NODE_CA))?;
    own.names.first().map(String::as_str)
}

fn supersedes(
    renewed: &[CertificateFacts],
    installed: &[CertificateFacts],
    now: UnixMillis,
) -> bool {
    let rank =
        |chain: &[CertificateFacts]| chain.first().map(|own| (own.is_valid_at(now), own.expires));
    // The renewed chain is proved, so of two copies of one issuer, the installed one is damaged.
    let is_installed_damaged = check_issuer(installed, renewed).is_err();
    check_fit(renewed, installed).is_ok()
        && (is_installed_damaged || rank(renewed) > rank(installed))
}
