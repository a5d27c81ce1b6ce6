//! The issuers of machines, and the successors of CAs. rustls is the judge.

use clap::Parser;
use keystead_lifecycle::renewal::{LOCAL_ISSUER_MARK, SigningCa, to_pem};
use keystead_net::certificate_facts::{CertificateFacts, machine_time};
use keystead_types::UnixMillis;

use super::PrepareArguments;
use super::authority::Authority;
use super::issuer_policy::IssuerPolicy;
use super::kit::{Certificates, Kit};
use crate::prepared::certificates::{ensure_key_matches, renew_if_expired, verify};

const HOST: &str = "a.example";

#[derive(Parser)]
struct CommandLine {
    #[command(flatten)]
    arguments: PrepareArguments,
}

fn new_kit() -> Kit {
    let mut kit = Kit::generate(&"eu-central-1".parse().unwrap(), None).unwrap();
    kit.machines = vec![HOST.into()];
    kit
}

fn apply(kit: &mut Kit, options: &str) -> anyhow::Result<()> {
    let line = format!("prepare next --kit kit {options}");
    kit.apply(&CommandLine::try_parse_from(line.split(' '))?.arguments)
}

/// Whether a client with `ca` accepts what the issuer of `host` signs for `name`.
fn vouches(kit: &Kit, ca: &str, host: &str, name: &str) -> bool {
    let (installed, issuer) = kit.certificate_for(host).unwrap();
    let issuer = SigningCa::from_pem(issuer.unwrap().0.as_bytes()).unwrap();
    let installed = installed.certificate;
    let mut wanted = CertificateFacts::from_pem(installed.as_bytes()).remove(0);
    wanted.names = vec![name.to_owned()];
    let chain = issuer.renew_for_node(&wanted, machine_time(), machine_time()).unwrap();
    verify(&to_pem(&chain), ca, &wanted.names).is_ok()
}

#[test]
fn an_issuer_vouches_only_for_its_machine_and_the_load_balancer() {
    let mut kit = new_kit();
    let ca = kit.ca();
    for balancer in ["kms.example", "10.0.0.9"] {
        apply(&mut kit, &format!("--load-balancer {balancer}")).unwrap();
        for host in [HOST, "10.0.0.3"] {
            for name in
                [HOST, "aa.example", "example", "kms.example", "10.0.0.3", "10.0.0.9", "::1"]
            {
                let expected = name == host || name == balancer;
                assert_eq!(vouches(&kit, &ca, host, name), expected, "{host} {balancer} {name}");
            }
        }
    }
}

#[test]
fn only_the_options_that_name_a_risk_weaken_an_issuer() {
    let mut kit = new_kit();
    let ca = kit.ca();
    for (options, is_critical, limits_addresses) in [
        ("--auto-renew", true, true),
        ("--risk-forged-names", false, true),
        ("--risk-forged-addresses", false, false),
        ("--remove risk-forged-names", true, false),
        ("--remove risk-forged-addresses", true, true),
    ] {
        apply(&mut kit, options).unwrap();
        let first_chain = kit.certificate_for(HOST).unwrap().0.certificate;
        let issuer = CertificateFacts::from_pem(first_chain.as_bytes()).remove(1);
        let limits = issuer.name_constraints.unwrap();
        assert_eq!(limits.is_critical, is_critical, "{options}");
        assert!(!limits.precede_basic_constraints);
        assert_eq!(vouches(&kit, &ca, "10.0.0.3", "10.0.0.4"), !limits_addresses, "{options}");
        assert!(!vouches(&kit, &ca, "10.0.0.3", HOST) && !vouches(&kit, &ca, HOST, "10.0.0.4"));
    }
    apply(&mut kit, "--risk-forged-names --remove risk-forged-names").unwrap_err();
}

#[test]
fn the_issuers_of_an_earlier_kit_become_local_only_on_request() {
    let is_local =
        |kit: &Kit| kit.certificate_for(HOST).unwrap().1.unwrap().0.starts_with(LOCAL_ISSUER_MARK);
    let mut kit = new_kit();
    assert!(is_local(&kit));
    kit.issuers = IssuerPolicy::default();
    apply(&mut kit, "--auto-renew").unwrap();
    assert!(!is_local(&kit));
    apply(&mut kit, "--local-issuers").unwrap();
    assert!(is_local(&kit));
}

#[test]
fn a_ca_that_cannot_be_limited_reaches_the_nodes_only_on_request() {
    let mut kit = new_kit();
    apply(&mut kit, "--auto-renew --hand-over-ca").unwrap_err();
    apply(&mut kit, "--remove auto-renew").unwrap();
    kit.certificates = Certificates::Issued(Authority::generate("node").unwrap());
    let ca = kit.ca();
    assert!(apply(&mut kit, "--auto-renew").unwrap_err().to_string().contains("--hand-over-ca"));
    assert!(kit.renewing_ca().is_none());
    apply(&mut kit, "--auto-renew --hand-over-ca").unwrap();
    assert!(vouches(&kit, &ca, HOST, HOST));
}

#[test]
fn a_successor_overlaps_with_its_ca_and_a_replacement_does_not() {
    let mut kit = new_kit();
    let (first, first_for_operators) = (kit.ca(), kit.operator_cas());
    apply(&mut kit, "--successor use").unwrap_err();
    apply(&mut kit, "--successor add").unwrap();
    let both = kit.ca();
    assert!(vouches(&kit, &first, HOST, HOST) && vouches(&kit, &both, HOST, HOST));
    apply(&mut kit, "--successor add").unwrap();
    apply(&mut kit, "--successor use").unwrap();
    assert!(!vouches(&kit, &first, HOST, HOST) && vouches(&kit, &both, HOST, HOST));
    assert!(kit.ca().contains(&first) && kit.operator_cas().contains(&first_for_operators));

    for ending in ["--remove previous-cas", "--replace ca,operator-ca"] {
        for options in ["--successor add", "--successor use", ending] {
            apply(&mut kit, options).unwrap();
        }
        for trusted in [kit.ca(), kit.operator_cas()] {
            assert_eq!(CertificateFacts::from_pem(trusted.as_bytes()).len(), 1, "{ending}");
        }
    }
}

#[test]
fn the_expired_certificate_of_an_old_folder_is_renewed_if_it_is_genuine() {
    let (ca, names) = (Authority::generate("node").unwrap(), [HOST.to_owned()]);
    let issuer = ca.issuer_for(&names, IssuerPolicy::default()).unwrap();
    let own = ca.issue_for_node(&names).unwrap();
    let facts = CertificateFacts::from_pem(own.certificate.as_bytes()).remove(0);
    let long_ago = UnixMillis(machine_time().0 - 7 * 365 * UnixMillis::DAY_MS);
    let stranger = Authority::generate("node").unwrap();
    let stranger = stranger.issuer_for(&names, IssuerPolicy::default()).unwrap();
    for (signer, is_genuine) in [(&issuer, true), (&stranger, false)] {
        let signer = SigningCa::from_pem(signer.0.as_bytes()).unwrap();
        let mut chain = to_pem(&signer.renew_for_node(&facts, long_ago, long_ago).unwrap()[..1]);
        verify(&chain, ca.certificate(), &names).unwrap_err();
        renew_if_expired(&mut chain, &issuer.0, ca.certificate()).unwrap();
        assert_eq!(verify(&chain, ca.certificate(), &names).is_ok(), is_genuine);
        ensure_key_matches(&chain, &own.key.0).unwrap();
    }
}
