//! Renews a node's certificate in memory. The tests choose the time that the machine shows.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use keystead_net::certificate_facts::{CertificateFacts, machine_time};
use keystead_net::tls::{ServedChain, TlsIdentity};
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::NodeIssuer;
use keystead_state_machine::proto::change_renewal::Change;
use keystead_types::UnixMillis;
use rcgen::{GeneralSubtree, Issuer, KeyPair, NameConstraints};
use tempfile::TempDir;

use super::node_issuers::{HANDOVER_FILE, LOCAL_FILE};
use super::rules::beginning_after;
use super::signing::ca_parameters;
use super::tests::{Calendar, TestCa, region};
use super::*;

const HOST: &str = "a.example";
/// The day of the tests' calendar that the cluster's clock shows.
const TODAY: u64 = 600;

/// A machine that was installed on day 0.
struct Machine {
    region: Arc<RegionServer>,
    calendar: Calendar,
    root: TestCa,
    issuer: TestCa,
    key: KeyPair,
    installed: Vec<CertificateFacts>,
    data: TempDir,
    settings: TempDir,
}

impl Machine {
    /// The installed chain has the issuer.
    async fn new() -> Self {
        let calendar = Calendar(UnixMillis(machine_time().0 - TODAY * UnixMillis::DAY_MS));
        let root = TestCa::new("Keystead node CA 1", calendar, 3650);
        let issuer = intermediate(&root, "issuer 1", HOST);
        let key = KeyPair::generate().unwrap();
        let installed = vec![issuer.issue(HOST, &key, 365), issuer.facts.clone()];
        let [data, settings] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        Self { region: region().await, calendar, root, issuer, key, installed, data, settings }
    }

    /// The root itself has signed the installed certificate.
    async fn of_release_0_6() -> Self {
        let machine = Self::new().await;
        Self { installed: vec![machine.root.issue(HOST, &machine.key, 365)], ..machine }
    }

    fn start(&self) -> (NodeRenewal, ServedChain) {
        let file = self.settings.path().join("tls.pem");
        fs::write(&file, to_pem(&self.installed) + &self.key.serialize_pem()).unwrap();
        let listener = TlsIdentity::load(&file, &file, &[]).unwrap().served_chain().unwrap();
        (NodeRenewal::start(self.data.path(), true, vec![listener.clone()]), listener)
    }

    fn hand_over(&self, mark: &str, issuer: &TestCa) {
        let text = [mark, &issuer.pem, &issuer.key.serialize_pem()].concat();
        hand_over(self.data.path(), &text, &to_pem(&self.installed)).unwrap();
    }

    /// Starts a node, and returns what it presents after one round.
    async fn serve_on(&self, day: u64) -> Vec<CertificateFacts> {
        let (node, _) = self.start();
        node.check(&self.region, self.calendar.day(day)).await.unwrap();
        node.present(self.calendar.day(day))
    }

    fn file(&self, name: &str) -> PathBuf {
        self.data.path().join(name)
    }

    fn issuers_in_state(&self) -> usize {
        self.region.view().operators().renewal().node_issuers.len()
    }
}

fn intermediate(root: &TestCa, name: &str, permitted: &str) -> TestCa {
    let mut parameters = ca_parameters(name);
    parameters.not_before = root.calendar.day(0).to_utc();
    parameters.not_after = root.facts.expires.to_utc();
    parameters.name_constraints = Some(NameConstraints {
        permitted_subtrees: vec![GeneralSubtree::DnsName(permitted.into())],
        excluded_subtrees: Vec::new(),
    });
    let key = KeyPair::generate().unwrap();
    let signer = Issuer::new(ca_parameters(&root.facts.subject), &root.key);
    let made = parameters.signed_by(&key, &signer).unwrap();
    let facts = CertificateFacts::parse(made.der()).unwrap();
    TestCa { calendar: root.calendar, key, facts, pem: made.pem() }
}

#[test]
fn a_renewal_fits_the_private_key_or_is_refused() {
    let now = machine_time();
    let folder = tempfile::tempdir().unwrap();
    let ca = TestCa::new("Keystead node CA 1", Calendar(now), 3650);
    let issuer = format!("{}{}", ca.pem, ca.key.serialize_pem());
    let issuer = SigningCa::from_pem(issuer.as_bytes()).unwrap();
    let renew = |key: &KeyPair| issuer.renew_for_node(&ca.issue(HOST, key, 10), now, now);
    for algorithm in [&rcgen::PKCS_ECDSA_P256_SHA256, &rcgen::PKCS_ECDSA_P384_SHA384] {
        let key = KeyPair::generate_for(algorithm).unwrap();
        let chain = renew(&key).unwrap();
        let file = folder.path().join("tls.pem");
        fs::write(&file, format!("{}{}", to_pem(&chain), key.serialize_pem())).unwrap();
        TlsIdentity::load(&file, &file, &[]).unwrap();
    }
    let other = KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap();
    assert!(matches!(renew(&other), Err(RenewalError::UnsupportedKey)));
}

#[tokio::test]
async fn after_any_jump_of_its_clock_a_node_is_valid_by_that_clock_and_by_the_right_one() {
    let machine = Machine::new().await;
    let day = |number| machine.calendar.day(number);
    machine.hand_over(LOCAL_ISSUER_MARK, &machine.issuer);
    let mut rng = fastrand::Rng::with_seed(1);
    let jumps = [TODAY + 40, 1].into_iter().chain((0..30).map(|_| rng.u64(..5000)));
    for shown in Vec::from_iter(jumps) {
        let right = machine.serve_on(TODAY).await.remove(0);
        assert!((day(TODAY + 335)..=day(TODAY + 366)).contains(&right.expires), "before {shown}");

        let wrong = machine.serve_on(shown).await;
        assert!(wrong[0].is_valid_at(day(TODAY)), "day {shown}");
        assert!(wrong[0].expires <= machine.root.facts.expires, "day {shown}");
        if shown <= 3650 {
            assert!(wrong[0].begins <= day(shown), "day {shown}");
            assert!(wrong[0].expires >= day((shown + 335).min(3650)), "day {shown}");
            let (sealed, listener) = machine.start();
            assert_eq!(sealed.present(day(shown)), wrong);
            let file = sealed.renewed_file_of(&listener.validities()[0]).unwrap();
            assert_eq!(CertificateFacts::from_file(&file), wrong);
        }
    }
}

#[test]
fn years_of_renewals_by_a_clock_that_is_ahead_stay_valid_and_within_825_days() {
    let calendar = Calendar(machine_time());
    let ca = TestCa::new("Keystead node CA 1", calendar, 3650);
    for ahead in [0, 40, 400] {
        let mut own = ca.issue(HOST, &KeyPair::generate().unwrap(), 365);
        for today in (30..3000).step_by(30) {
            own.begins = beginning_after(&own, calendar.day(today + ahead));
            own.expires = calendar.day(today + ahead + 365);
            assert!(own.is_valid_at(calendar.day(today)), "{ahead} {today}");
            assert!(own.expires <= own.begins.plus(825 * UnixMillis::DAY_MS), "{ahead} {today}");
        }
    }
}

#[tokio::test]
async fn a_node_renews_only_the_certificate_for_which_it_has_an_issuer() {
    let mut machine = Machine::of_release_0_6().await;
    machine.hand_over("", &machine.issuer);
    machine.serve_on(TODAY).await;
    let [company, other] =
        ["Company", "Keystead node CA 2"].map(|name| TestCa::new(name, machine.calendar, 3650));
    let with_other_limits = intermediate(&machine.root, "issuer 2", "example");
    let chains = [
        vec![company.issue(HOST, &machine.key, 10)],
        vec![other.issue(HOST, &machine.key, 10)],
        vec![machine.root.issue("b.example", &machine.key, 10)],
        vec![machine.root.issue(HOST, &KeyPair::generate().unwrap(), 10)],
    ];
    for chain in &chains[..3] {
        machine.installed.clone_from(chain);
        assert_eq!(machine.serve_on(TODAY).await, *chain);
    }
    let renewed = CertificateFacts::from_file(&machine.file("tls-renewed.crt"));
    assert_eq!(proof::check_fit(&renewed, &chains[3]), Err(Flaw::Key));

    machine.key = KeyPair::generate().unwrap();
    let own = with_other_limits.issue(HOST, &machine.key, 10);
    machine.installed = vec![own, with_other_limits.facts];
    assert_eq!(machine.serve_on(TODAY).await, machine.installed);
}

#[tokio::test]
async fn no_flipped_bit_of_the_renewed_file_is_served() {
    for machine in [Machine::new().await, Machine::of_release_0_6().await] {
        machine.hand_over("", &machine.issuer);
        let genuine = machine.serve_on(TODAY).await;
        let file = machine.file("tls-renewed.crt");
        let checksum = fs::read_to_string(&file).unwrap().replace(&to_pem(&genuine), "");
        let (_, listener) = machine.start();
        let now = machine.calendar.day(TODAY);
        let load = |text: String| {
            fs::write(&file, text).unwrap();
            NodeRenewal::start(machine.data.path(), false, vec![listener.clone()])
        };
        assert_eq!(load(to_pem(&genuine)).present(now), genuine, "the file of 0.6.0");
        for (which, certificate) in genuine.iter().enumerate() {
            for position in 0..certificate.der.len() {
                let mut der = certificate.der.to_vec();
                der[position] ^= 1 << (position % 8);
                let mut damaged = genuine.clone();
                damaged[which].der = der.into();
                let sealed = load(to_pem(&damaged) + &checksum);
                assert_eq!(sealed.present(now), machine.installed, "{which} {position}");

                let without_checksum = load(to_pem(&damaged));
                if machine.installed.len() == 1 {
                    without_checksum.check(&machine.region, now).await.unwrap();
                }
                assert_eq!(without_checksum.present(now), machine.installed, "{which} {position}");
            }
        }
        assert!(machine.serve_on(TODAY).await[0].is_valid_at(now));
    }
}

#[tokio::test]
async fn a_damaged_issuer_in_the_installed_chain_is_not_served() {
    for is_renewed in [false, true] {
        let mut machine = Machine::new().await;
        machine.hand_over(LOCAL_ISSUER_MARK, &machine.issuer);
        let day = if is_renewed { 100 } else { 1 };
        machine.serve_on(day).await;
        let mut der = machine.issuer.facts.der.to_vec();
        *der.last_mut().unwrap() ^= 1;
        machine.installed[1].der = der.into();
        assert_eq!(machine.serve_on(day).await[1], machine.issuer.facts, "{is_renewed}");
    }
}

#[tokio::test]
async fn a_chain_to_which_an_operator_has_appended_the_root_is_renewed() {
    for mut machine in [Machine::new().await, Machine::of_release_0_6().await] {
        machine.hand_over("", &machine.issuer);
        machine.installed.push(machine.root.facts.clone());
        assert!(machine.serve_on(TODAY).await[0].is_valid_at(machine.calendar.day(TODAY)));
    }
}

#[tokio::test]
async fn a_damaged_chain_in_the_state_does_not_displace_the_repaired_file() {
    let mut machine = Machine::new().await;
    machine.hand_over(LOCAL_ISSUER_MARK, &machine.issuer);
    let genuine = machine.installed.clone();
    let mut damaged = genuine.clone();
    let mut der = genuine[1].der.to_vec();
    *der.last_mut().unwrap() ^= 1;
    damaged[1] = CertificateFacts::parse(&der).unwrap();
    let now = machine.calendar.day(1);
    for installed in [damaged, genuine] {
        machine.installed = installed;
        let (mut node, _) = machine.start();
        node.is_on = false;
        node.check(&machine.region, now).await.unwrap();
        assert_eq!(node.present(now), machine.installed);
    }
}

#[tokio::test]
async fn a_running_node_repairs_the_renewed_file() {
    let machine = Machine::new().await;
    machine.hand_over(LOCAL_ISSUER_MARK, &machine.issuer);
    let renewed = machine.serve_on(TODAY).await;
    let (node, _) = machine.start();
    fs::write(machine.file("tls-renewed.crt"), "damaged").unwrap();
    node.check(&machine.region, machine.calendar.day(TODAY)).await.unwrap();
    assert_eq!(renewed_file::read(machine.data.path(), &[]), Ok(renewed));
}

#[tokio::test]
async fn an_issuer_that_fails_the_proof_replaces_neither_a_certificate_nor_an_issuer() {
    let machine = Machine::of_release_0_6().await;
    let genuine = intermediate(&machine.root, "issuer 2", HOST);
    let with_other_key = TestCa { key: KeyPair::generate().unwrap(), ..genuine };
    let for_other_name = intermediate(&machine.root, "issuer 3", "b.example");
    let other_root = TestCa::new("Keystead node CA 2", machine.calendar, 3650);
    let of_other_root = intermediate(&other_root, "issuer 4", HOST);
    machine.hand_over(LOCAL_ISSUER_MARK, &machine.issuer);
    machine.serve_on(TODAY).await;
    let (node, _) = machine.start();
    for (faulty, day) in [(with_other_key, 700), (for_other_name, 800), (of_other_root, 900)] {
        let now = machine.calendar.day(day);
        machine.hand_over(LOCAL_ISSUER_MARK, &faulty);
        node.check(&machine.region, now).await.unwrap_err();
        assert!(node.status().failure.is_some());
        let served = node.present(now);
        assert_eq!(served[0].expires, machine.calendar.day(day + 365));
        assert_eq!(served[1], machine.issuer.facts);
    }
}

#[tokio::test]
async fn a_faulty_issuer_that_an_earlier_release_has_stored_replaces_no_certificate() {
    let machine = Machine::of_release_0_6().await;
    let text = machine.issuer.pem.clone() + &KeyPair::generate().unwrap().serialize_pem();
    let ca = SigningCa::from_pem(text.as_bytes()).unwrap().encrypt(&machine.region).unwrap();
    let root = machine.root.facts.subject.clone();
    let change = Change::AddNodeIssuer(NodeIssuer { root, names: vec![HOST.into()], ca: Some(ca) });
    machine.region.propose_system_checked(operation(change)).await.unwrap();
    let (node, _) = machine.start();
    let now = machine.calendar.day(100);
    let error = node.check(&machine.region, now).await.unwrap_err();
    assert!(matches!(error, RenewalError::Unproved(Flaw::Signature)));
    assert_eq!(node.present(now), machine.installed);
    assert!(node.status().failure.is_some());
}

#[tokio::test]
async fn a_local_issuer_takes_the_others_out_of_the_state_for_good() {
    let mut machine = Machine::of_release_0_6().await;
    let own = machine.installed.clone();
    machine.installed = vec![machine.root.issue("gone.example", &machine.key, 365)];
    machine.hand_over("", &intermediate(&machine.root, "issuer 2", "gone.example"));
    machine.serve_on(TODAY).await;
    machine.installed = own;
    machine.hand_over("", &machine.issuer);
    machine.serve_on(TODAY).await;
    assert_eq!(machine.issuers_in_state(), 2);

    for (mark, day) in [(LOCAL_ISSUER_MARK, 700), ("", 800)] {
        let issuer = intermediate(&machine.root, &format!("issuer of day {day}"), HOST);
        machine.hand_over(mark, &issuer);
        assert_eq!(machine.serve_on(day).await[1], issuer.facts);
        assert_eq!(machine.issuers_in_state(), 0);
        assert!(!machine.file(HANDOVER_FILE).exists());
        let stored = fs::read(machine.file(LOCAL_FILE)).unwrap();
        assert!(!String::from_utf8_lossy(&stored).contains("PRIVATE KEY"));
    }
}

#[tokio::test]
async fn a_machine_that_has_lost_its_data_directory_serves_its_last_renewal() {
    let mut machine = Machine::new().await;
    machine.hand_over(LOCAL_ISSUER_MARK, &machine.issuer);
    let renewed = machine.serve_on(TODAY).await;
    machine.data = tempfile::tempdir().unwrap();
    let (node, _) = machine.start();
    let now = machine.calendar.day(TODAY + 100);
    assert!(!node.present(now)[0].is_valid_at(now));
    node.check(&machine.region, now).await.unwrap();
    assert_eq!(node.present(now), renewed);
    assert!(node.status().lacks_issuer);
    assert_eq!(machine.start().0.present(now), renewed);
}

#[test]
fn release_0_6_never_meets_a_change_that_it_does_not_know() {
    let version = |change| keystead_state_machine::required_version(&operation(change));
    assert_eq!(version(Change::AddNodeIssuer(NodeIssuer::default())), 13);
    assert_eq!(version(Change::DropNodeIssuers(Default::default())), 14);
    assert_eq!(version(Change::RecordNodeCertificate(Default::default())), 14);
}
