//! Renews the certificates of operators, and recognises the renewed ones.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, Weak};

use keystead_background::{Next, Periodic, repeat};
use keystead_net::certificate_facts::{
    CertificateFacts, KIT_OPERATOR_CA, OPERATOR_ISSUER, machine_time,
};
use keystead_region::region::RegionServer;
use keystead_state_machine::View;
use keystead_state_machine::proto::change_renewal::Change;
use keystead_state_machine::proto::{
    OperatorExpiry, OperatorRenewal, RenewOperator, RenewalRecord, WrappedCa,
};
use keystead_types::UnixMillis;
use parking_lot::{Mutex, MutexGuard};
use prost::Message;

use super::error::RenewalError;
use super::rules::{
    LIFETIME_MS, Rounds, is_copy, is_due, lasts_too_long, may_propose, operation, save,
};
use super::signing::{SigningCa, key_id};

/// A sealed node cannot read its state, so this file has the public part of the record.
const COPY_FILE: &str = "renewed-operators";
/// A program replaces certificates that are shorter than this, and no person needs a warning.
const MIN_NOTED_LIFETIME_MS: u64 = 7 * UnixMillis::DAY_MS;
const MAX_WAITING_NOTES: usize = 64;

#[derive(Debug)]
pub struct OperatorTrust {
    /// Those CAs of `admin.client_ca` that come from a recovery kit.
    kit_cas: Vec<CertificateFacts>,
    copy_file: PathBuf,
    copy_at_start: RenewalRecord,
    region: OnceLock<Weak<RegionServer>>,
    waiting_notes: Mutex<Vec<OperatorExpiry>>,
}

/// Whether an operator's certificate names the kit's CA or the cluster as its issuer.
pub fn stems_from_kit(certificate: &CertificateFacts) -> bool {
    [KIT_OPERATOR_CA, OPERATOR_ISSUER].into_iter().any(|name| certificate.issuer.starts_with(name))
}

/// Describes the certificate of the operator `name` for the state.
pub fn expiry_of(name: &str, is_reader: bool, certificate: &CertificateFacts) -> OperatorExpiry {
    OperatorExpiry {
        name: name.to_ascii_lowercase(),
        is_reader,
        is_from_kit: stems_from_kit(certificate),
        begins_ms: certificate.begins.0,
        expires_ms: certificate.expires.0,
    }
}

struct Updater<'a> {
    trust: &'a OperatorTrust,
    region: &'a RegionServer,
    /// What the file of the copy has.
    saved: RenewalRecord,
    rounds: Rounds,
}

impl Periodic for Updater<'_> {
    async fn run_once(&mut self) -> Next {
        let copied = self.trust.update_copy(self.region, &mut self.saved).await;
        let proposed = self.trust.update_state(self.region).await;
        self.rounds.end(copied.and(proposed))
    }
}

impl OperatorTrust {
    pub fn load(ca_file: &Path, data_dir: &Path) -> Self {
        let mut kit_cas = CertificateFacts::from_file(ca_file);
        kit_cas.retain(|ca| ca.subject.starts_with(KIT_OPERATOR_CA));
        let copy_file = data_dir.join(COPY_FILE);
        // Without the copy, the node refuses renewed certificates until it has its state.
        let copy = std::fs::read(&copy_file).unwrap_or_default();
        Self {
            kit_cas,
            copy_file,
            copy_at_start: RenewalRecord::decode(copy.as_slice()).unwrap_or_default(),
            region: OnceLock::new(),
            waiting_notes: Mutex::default(),
        }
    }

    pub fn has_successor_ca(&self) -> bool {
        self.kit_cas.len() > 1
    }

    /// From now on, the state of `region` counts in place of the copy.
    pub fn follow(&self, region: &Arc<RegionServer>) {
        self.region.get_or_init(|| Arc::downgrade(region));
    }

    /// Whether a renewed certificate may make a call. Ask after a read barrier.
    ///
    /// A former member may have the issuer's key, so only the record counts. A sealed node cannot
    /// learn of new records, and goes by the signature too.
    pub fn admits(&self, certificate: &CertificateFacts, now: UnixMillis) -> bool {
        let view = self.region.get().and_then(Weak::upgrade).map(|region| region.view());
        self.accepts(certificate, now)
            && view.is_none_or(|view| is_recorded(view.operators().renewal(), certificate, now))
    }

    /// Whether a renewed certificate may connect. Its original CA must still be trusted.
    pub fn accepts(&self, certificate: &CertificateFacts, now: UnixMillis) -> bool {
        let view = match self.region.get().map(Weak::upgrade) {
            Some(None) => return false,
            region => region.flatten().map(|region| region.view()),
        };
        let record = view.as_ref().map_or(&self.copy_at_start, |view| view.operators().renewal());
        // A member that is behind has no record of a new certificate, but knows its issuer.
        let is_signed = |issuer: &WrappedCa| certificate.is_client_of(&issuer.certificate, now);
        certificate.is_valid_at(now)
            && self.kit_cas.iter().any(|ca| key_id(ca) == certificate.unit)
            && (is_recorded(record, certificate, now)
                || record.operator_issuer.iter().any(is_signed))
    }

    /// Returns the kit's CA from which a certificate stems, if the certificate can be renewed now.
    pub fn check_renewal(
        &self,
        view: &View,
        certificate: &CertificateFacts,
        now: UnixMillis,
    ) -> Result<&CertificateFacts, RenewalError> {
        let record = view.operators().renewal();
        // The issuer's signature is not enough, or a forgery could outlast the issuer.
        let is_renewed = certificate.is_valid_at(now) && is_recorded(record, certificate, now);
        let origin = self.kit_cas.iter().find(|ca| {
            (is_renewed && key_id(ca) == certificate.unit) || certificate.is_client_of(&ca.der, now)
        });
        let origin = origin.ok_or(RenewalError::Foreign)?;
        let end = end_of(record, certificate);
        let is_shortened = end < certificate.expires;
        match record.operator_renewal() {
            _ if is_copy(view) => Err(RenewalError::Copy),
            _ if end >= origin.expires => Err(RenewalError::CaEnds),
            OperatorRenewal::Off => Err(RenewalError::Off),
            OperatorRenewal::Paused => Err(RenewalError::Paused),
            OperatorRenewal::On if is_shortened || is_due(certificate, now) => Ok(origin),
            OperatorRenewal::On => Err(RenewalError::NotDue),
        }
    }

    /// Returns the new certificate once a majority has recorded it. `apply` checks the exclusions.
    pub async fn renew(
        &self,
        region: &RegionServer,
        holder: &OperatorExpiry,
        old: &CertificateFacts,
        now: UnixMillis,
    ) -> Result<CertificateFacts, RenewalError> {
        let view = region.view();
        let origin = self.check_renewal(&view, old, now)?;
        let issuer = view.operators().renewal().operator_issuer.as_ref();
        let issuer = issuer.ok_or(RenewalError::NoIssuer)?;
        let new = match recent_renewal(view.operators().renewal(), old, origin, now) {
            Some(recent) => recent,
            None => SigningCa::decrypt(region, issuer)?.renew_for_operator(old, origin, now)?,
        };
        let renewal = RenewOperator {
            operator: Some(OperatorExpiry { expires_ms: new.expires.0, ..holder.clone() }),
            certificate: new.der.to_vec(),
            issuer_certificate: issuer.certificate.clone(),
            previous_expires_ms: end_of(view.operators().renewal(), old).0,
        };
        region.propose_system_checked(operation(Change::RenewOperator(renewal))).await?;
        Ok(new)
    }

    /// Remembers a certificate that has connected, so that every member can warn of its end.
    pub fn note(&self, expiry: OperatorExpiry) {
        let mut waiting = self.waiting_notes();
        let is_long = expiry.expires_ms.saturating_sub(expiry.begins_ms) >= MIN_NOTED_LIFETIME_MS;
        if is_long && waiting.len() < MAX_WAITING_NOTES && !waiting.contains(&expiry) {
            waiting.push(expiry);
        }
    }

    /// Keeps the copy, the issuer and the operators' expiries up to date, for ever.
    pub async fn run(&self, region: &RegionServer) {
        let saved = self.copy_at_start.clone();
        repeat(Updater { trust: self, region, saved, rounds: Rounds::default() }).await;
    }

    pub(super) async fn update_copy(
        &self,
        region: &RegionServer,
        saved: &mut RenewalRecord,
    ) -> Result<(), RenewalError> {
        let view = region.view();
        let record = view.operators().renewal();
        let issuer = record.operator_issuer.clone();
        let copy = RenewalRecord {
            operator_issuer: issuer.map(|issuer| WrappedCa { sealed_key: Vec::new(), ..issuer }),
            renewed: record.renewed.clone(),
            ..RenewalRecord::default()
        };
        if view.is_initialised() && copy != *saved {
            save(self.copy_file.clone(), copy.encode_to_vec()).await?;
            *saved = copy;
        }
        Ok(())
    }

    async fn update_state(&self, region: &RegionServer) -> Result<(), RenewalError> {
        let view = region.view();
        if !may_propose(&view) || region.node().leader().is_none() {
            return Ok(());
        }
        self.shorten_renewals(region, machine_time()).await?;
        Self::ensure_issuer(region).await?;
        let waiting = self.waiting_notes().clone();
        for expiry in waiting {
            let operators = view.operators();
            if !operators.renewal().knows_expiry(&expiry) && !operators.is_excluded(&expiry.name) {
                let note = operation(Change::NoteExpiry(expiry.clone()));
                region.propose_system_checked(note).await?;
            }
            self.waiting_notes().retain(|other| *other != expiry);
        }
        Ok(())
    }

    /// Lets the renewals that were made while a clock was ahead end a year from now.
    pub(super) async fn shorten_renewals(
        &self,
        region: &RegionServer,
        now: UnixMillis,
    ) -> Result<(), RenewalError> {
        let view = region.view();
        // A clock that is behind must shorten nothing. Only an operator sets the cluster's clock
        // back, and a time before the creation of the kit is wrong even then.
        let now = now.max(view.clock());
        let is_plausible = self.kit_cas.iter().any(|ca| ca.begins <= now);
        let renewed = &view.operators().renewal().renewed;
        let is_needed = renewed.iter().any(|one| lasts_too_long(UnixMillis(one.expires_ms), now));
        if is_plausible && is_needed {
            let change = Change::ShortenRenewalsToMs(now.plus(LIFETIME_MS).0);
            region.propose_system_checked(operation(change)).await?;
        }
        Ok(())
    }

    /// Creates the issuer if renewal is on and has none. If several members do that, the first wins.
    pub async fn ensure_issuer(region: &RegionServer) -> Result<(), RenewalError> {
        let view = region.view();
        let record = view.operators().renewal();
        if record.operator_renewal() == OperatorRenewal::On && record.operator_issuer.is_none() {
            let issuer = SigningCa::generate_for_operators()?.encrypt(region)?;
            region.propose_system_checked(operation(Change::CreateOperatorIssuer(issuer))).await?;
        }
        Ok(())
    }

    fn waiting_notes(&self) -> MutexGuard<'_, Vec<OperatorExpiry>> {
        self.waiting_notes.lock()
    }
}

fn recorded_end(record: &RenewalRecord, certificate: &CertificateFacts) -> Option<UnixMillis> {
    let found = record.renewed.iter().find(|one| one.certificate[..] == certificate.der[..]);
    found.map(|one| UnixMillis(one.expires_ms))
}

fn is_recorded(record: &RenewalRecord, certificate: &CertificateFacts, now: UnixMillis) -> bool {
    recorded_end(record, certificate).is_some_and(|end| now <= end)
}

/// A renewal that was shortened ends before the date in its certificate.
fn end_of(record: &RenewalRecord, certificate: &CertificateFacts) -> UnixMillis {
    recorded_end(record, certificate).unwrap_or(certificate.expires)
}

/// Copies of a profile share one renewal. Otherwise a job that always starts from the same copy
/// would displace the records of all other certificates with its name.
fn recent_renewal(
    record: &RenewalRecord,
    old: &CertificateFacts,
    origin: &CertificateFacts,
    now: UnixMillis,
) -> Option<CertificateFacts> {
    record.renewed.iter().filter_map(|one| CertificateFacts::parse(&one.certificate)).find(|new| {
        (&new.public_key, &new.names, &new.uris) == (&old.public_key, &old.names, &old.uris)
            && new.unit == key_id(origin)
            && (!is_due(new, now) || new.expires == origin.expires)
            // A longer one was made while the clock was ahead.
            && new.expires <= now.plus(LIFETIME_MS)
            && end_of(record, new) == new.expires
    })
}
