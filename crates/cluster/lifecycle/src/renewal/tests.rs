//! Renews operators' certificates on a node in memory. The tests choose the time that the machine shows.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use keystead_crypto::seal::Seal;
use keystead_net::certificate_facts::{CertificateFacts, machine_time};
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::change_renewal::Change;
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{
    MachineRecord, RecordMachine, RenewalRecord, SetOperatorExcluded,
};
use keystead_types::UnixMillis;
use rcgen::{CertificateParams, Issuer, KeyPair, SanType};

use super::signing::ca_parameters;
use super::*;
use crate::boot::{DataLocation, NodeSetup};
use crate::cluster::start_ca_rotation;

const READER: &str = "urn:keystead:reader";

pub(super) async fn region() -> Arc<RegionServer> {
    let (name, seals) = ("eu-west-1".parse().unwrap(), [Seal::in_memory().unwrap()]);
    let setup = NodeSetup::single_node(&name, &DataLocation::Memory, &seals);
    Arc::new(setup.open_or_initialise().await.unwrap())
}

/// Counts days from the start of a test.
#[derive(Clone, Copy)]
pub(super) struct Calendar(pub UnixMillis);

impl Calendar {
    pub fn day(self, number: u64) -> UnixMillis {
        self.0.plus(number * UnixMillis::DAY_MS)
    }
}

pub(super) struct TestCa {
    pub calendar: Calendar,
    pub key: KeyPair,
    pub facts: CertificateFacts,
    pub pem: String,
}

impl TestCa {
    pub fn new(name: &str, calendar: Calendar, last_day: u64) -> Self {
        let (mut parameters, key) = (ca_parameters(name), KeyPair::generate().unwrap());
        parameters.not_after = calendar.day(last_day).to_utc();
        let made = parameters.self_signed(&key).unwrap();
        Self { calendar, key, facts: CertificateFacts::parse(made.der()).unwrap(), pem: made.pem() }
    }

    pub fn issue(&self, name: &str, key: &KeyPair, last_day: u64) -> CertificateFacts {
        let mut leaf = CertificateParams::new([name.to_owned()]).unwrap();
        if name == "reader" {
            leaf.subject_alt_names.push(SanType::URI(READER.try_into().unwrap()));
        }
        leaf.not_before = self.calendar.day(0).to_utc();
        leaf.not_after = self.calendar.day(last_day).to_utc();
        let issuer = Issuer::new(ca_parameters(&self.facts.subject), &self.key);
        CertificateFacts::parse(leaf.signed_by(key, &issuer).unwrap().der()).unwrap()
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Source {
    Kit,
    /// A CA that has the name of the kit's, but another key.
    Impostor,
    /// A trusted CA that is not from the kit.
    Company,
    Renewal,
    /// Signed with the issuer's key, as a former member could. The number counts the issuers.
    Forgery(u32),
}

/// A certificate, and what the judge knows about it without reading it.
#[derive(Clone)]
struct Held {
    certificate: CertificateFacts,
    name: &'static str,
    source: Source,
    last_day: u64,
}

/// The rules of docs/operate/certificates.md#how-nodes-renew-their-certificates, in days.
#[derive(Default)]
struct Judge {
    today: u64,
    is_on: bool,
    issuer: u32,
    excluded: BTreeSet<&'static str>,
}

impl Judge {
    const LAST_DAY_OF_CA: u64 = 900;

    fn renews(&self, held: &Held) -> bool {
        self.is_on
            && matches!(held.source, Source::Kit | Source::Renewal)
            && !self.excluded.contains(held.name)
            && (self.today..=self.today + 335).contains(&held.last_day)
            && held.last_day < Self::LAST_DAY_OF_CA
    }

    fn accepts_as_renewed(&self, held: &Held) -> bool {
        self.today <= held.last_day
            && [Source::Renewal, Source::Forgery(self.issuer)].contains(&held.source)
    }
}

#[tokio::test]
async fn no_history_gives_an_operator_more_than_the_rules_allow() {
    let mut renewals = 0;
    for seed in 0..12 {
        renewals += Box::pin(run_history(seed)).await;
    }
    assert!(renewals > 20, "the histories have only {renewals} renewals");
}

/// Returns the number of renewals.
async fn run_history(seed: u64) -> usize {
    let (mut rng, calendar) = (fastrand::Rng::with_seed(seed), Calendar(machine_time()));
    let (region, folder) = (region().await, tempfile::tempdir().unwrap());
    let [kit, impostor, company] = ["Keystead operator CA 1", "Keystead operator CA 1", "Company"]
        .map(|name| TestCa::new(name, calendar, Judge::LAST_DAY_OF_CA));
    let trusting = |ca: &TestCa| {
        let file = folder.path().join("operators.pem");
        fs::write(&file, format!("{}{}", ca.pem, company.pem)).unwrap();
        OperatorTrust::load(&file, folder.path())
    };
    let (trust, after_replacement) = (trusting(&kit), trusting(&impostor));
    trust.follow(&region);
    after_replacement.follow(&region);
    let mut all = Vec::new();
    for (name, ca, source) in [
        ("Alice", &kit, Source::Kit),
        ("bob", &kit, Source::Kit),
        ("reader", &kit, Source::Kit),
        ("bob", &impostor, Source::Impostor),
        ("carol", &company, Source::Company),
    ] {
        let certificate = ca.issue(name, &KeyPair::generate().unwrap(), 365);
        all.push(Held { certificate, name, source, last_day: 365 });
    }
    let (mut judge, mut saved) = (Judge::default(), RenewalRecord::default());
    for step in 0..80 {
        let (held, now) = (all[rng.usize(..all.len())].clone(), calendar.day(judge.today));
        let last_day = (judge.today + 365).min(Judge::LAST_DAY_OF_CA);
        match if step == 0 { 0 } else { rng.u8(..16) } {
            0 => {
                judge.is_on = rng.u8(..4) > 0;
                judge.issuer += u32::from(!judge.is_on);
                let switch = operation(Change::SetOperatorRenewal(judge.is_on));
                region.propose_system_checked(switch).await.unwrap();
            }
            1 => {
                let excluded = !judge.excluded.remove(held.name);
                judge.excluded.extend(excluded.then_some(held.name));
                let change = SetOperatorExcluded { name: held.name.to_uppercase(), excluded };
                region
                    .propose_system_checked(Operation::SetOperatorExcluded(change))
                    .await
                    .unwrap();
            }
            2 => {
                judge.issuer += 1;
                start_ca_rotation(&region).await.unwrap();
            }
            3 if judge.is_on => {
                let stored = region.view().operators().renewal().operator_issuer.clone().unwrap();
                let issuer = SigningCa::decrypt(&region, &stored).unwrap();
                let certificate =
                    issuer.renew_for_operator(&held.certificate, &kit.facts, now).unwrap();
                let source = Source::Forgery(judge.issuer);
                all.push(Held { certificate, name: held.name, source, last_day });
            }
            // The clock was ahead, and is corrected.
            4 => judge.today = judge.today.saturating_sub(rng.u64(..200)),
            5..=7 => judge.today += rng.u64(..150),
            _ => {
                let holder = expiry_of(held.name, held.name == "reader", &held.certificate);
                let result = trust.renew(&region, &holder, &held.certificate, now).await;
                assert_eq!(result.is_ok(), judge.renews(&held), "seed {seed}, step {step}");
                if let Ok(certificate) = result {
                    assert_eq!(certificate.names, [held.name]);
                    assert_eq!(certificate.uris == [READER], held.name == "reader");
                    assert_eq!(certificate.public_key, held.certificate.public_key);
                    let last_day = (last_day - 29..=last_day)
                        .find(|day| calendar.day(*day) == certificate.expires)
                        .expect("a renewal is at most 29 days old");
                    let count = || region.view().operators().renewal().renewed.len();
                    let before = count();
                    trust.renew(&region, &holder, &held.certificate, now).await.unwrap();
                    assert_eq!(count(), before, "a copy of the profile has added a record");
                    assert!(!after_replacement.accepts(&certificate, now));
                    let refusal =
                        after_replacement.check_renewal(&region.view(), &certificate, now);
                    assert!(matches!(refusal, Err(RenewalError::Foreign)));
                    all.push(Held {
                        certificate,
                        name: held.name,
                        source: Source::Renewal,
                        last_day,
                    });
                }
            }
        }
        OperatorTrust::ensure_issuer(&region).await.unwrap();
        trust.update_copy(&region, &mut saved).await.unwrap();
        let sealed = trusting(&kit);
        for held in &all {
            let answers = [&trust, &sealed]
                .map(|node| node.accepts(&held.certificate, calendar.day(judge.today)));
            let expected = [judge.accepts_as_renewed(held); 2];
            assert_eq!(answers, expected, "seed {seed}, step {step}, {:?}", held.source);
            let admitted = [&trust, &sealed]
                .map(|node| node.admits(&held.certificate, calendar.day(judge.today)));
            let is_genuine = held.source == Source::Renewal;
            assert_eq!(
                admitted,
                [expected[0] && is_genuine, expected[1]],
                "seed {seed}, step {step}"
            );
        }
    }
    all.iter().filter(|held| held.source == Source::Renewal).count()
}

/// Turns renewal on. Returns the trust of an unsealed node, and Alice's certificate from the kit.
async fn start_renewing(
    region: &Arc<RegionServer>,
    kit: &TestCa,
    folder: &Path,
) -> (OperatorTrust, CertificateFacts) {
    fs::write(folder.join("operators.pem"), &kit.pem).unwrap();
    let trust = OperatorTrust::load(&folder.join("operators.pem"), folder);
    trust.follow(region);
    region.propose_system_checked(operation(Change::SetOperatorRenewal(true))).await.unwrap();
    OperatorTrust::ensure_issuer(region).await.unwrap();
    (trust, kit.issue("alice", &KeyPair::generate().unwrap(), 365))
}

/// Returns the trust of the same node after it was sealed.
async fn after_sealing(
    trust: &OperatorTrust,
    region: &RegionServer,
    folder: &Path,
) -> OperatorTrust {
    OperatorTrust::ensure_issuer(region).await.unwrap();
    trust.update_copy(region, &mut RenewalRecord::default()).await.unwrap();
    OperatorTrust::load(&folder.join("operators.pem"), folder)
}

#[tokio::test]
async fn a_wrong_clock_neither_gives_an_operator_time_nor_takes_it() {
    let (region, folder) = (region().await, tempfile::tempdir().unwrap());
    let calendar = Calendar(machine_time());
    let kit = TestCa::new("Keystead operator CA 1", calendar, 3650);
    let (trust, first) = start_renewing(&region, &kit, folder.path()).await;
    let holder = expiry_of("alice", false, &first);
    let long = trust.renew(&region, &holder, &first, calendar.day(300)).await.unwrap();
    trust.shorten_renewals(&region, calendar.day(300)).await.unwrap();
    assert!(trust.admits(&long, calendar.day(665)));

    // The clock is corrected.
    trust.shorten_renewals(&region, calendar.day(10)).await.unwrap();
    let sealed = after_sealing(&trust, &region, folder.path()).await;
    for node in [&trust, &sealed] {
        let admitted = [10, 375, 376].map(|day| node.admits(&long, calendar.day(day)));
        assert_eq!(admitted, [true, true, false]);
    }
    assert_eq!(region.view().operators().renewal().expiries[0].expires_ms, calendar.day(375).0);
    trust.renew(&region, &holder, &long, calendar.day(376)).await.unwrap_err();
    for day in [10, 310] {
        let new = trust.renew(&region, &holder, &long, calendar.day(day)).await.unwrap();
        assert_eq!(new.expires, calendar.day(day + 365));
        assert!(trust.admits(&new, new.expires));
    }

    // This member's clock is years behind that of the cluster, which is at day 0.
    let behind = UnixMillis(calendar.day(0).0 - 1000 * UnixMillis::DAY_MS);
    trust.shorten_renewals(&region, behind).await.unwrap();
    assert!(trust.admits(&long, calendar.day(364)));
}

#[tokio::test]
async fn a_sealed_node_refuses_the_issuer_that_a_removed_member_knows() {
    let (region, folder) = (region().await, tempfile::tempdir().unwrap());
    let calendar = Calendar(machine_time());
    let kit = TestCa::new("Keystead operator CA 1", calendar, 3650);
    let (trust, first) = start_renewing(&region, &kit, folder.path()).await;
    let (holder, now) = (expiry_of("alice", false, &first), calendar.day(40));
    let genuine = trust.renew(&region, &holder, &first, now).await.unwrap();
    let stored = region.view().operators().renewal().operator_issuer.clone().unwrap();
    let issuer = SigningCa::decrypt(&region, &stored).unwrap();
    let unrecorded = issuer.renew_for_operator(&first, &kit.facts, now).unwrap();

    for (node_id, members) in [(1, vec![1, 2]), (2, vec![1, 2]), (1, vec![1])] {
        let is_member = members.contains(&2);
        let name = format!("kms-{node_id}");
        let machine = Some(MachineRecord { node_id, name, ..MachineRecord::default() });
        let report = Operation::RecordMachine(RecordMachine { machine, members });
        region.propose_system_checked(report).await.unwrap();
        let sealed = after_sealing(&trust, &region, folder.path()).await;
        assert_eq!(sealed.admits(&unrecorded, now), is_member);
        assert!(sealed.admits(&genuine, now));
    }
}
