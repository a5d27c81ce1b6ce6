//! The issuers of machines, and the successors of CAs. rustls is the judge.

use clap::Parser;
use keystead_lifecycle::renewal::{SigningCa, to_pem};
use keystead_net::certificate_facts::{CertificateFacts, machine_time};
use keystead_types::UnixMillis;

use super::PrepareArguments;
use super::authority::Authority;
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
    let issuer = kit.issuer_for(host).unwrap().unwrap();
    let issuer = SigningCa::from_pem(issuer.0.as_bytes()).unwrap();
    let installed = kit.certificate_for(host).unwrap().certificate;
    let mut wanted = CertificateFacts::from_pem(installed.as_bytes()).remove(0);
    wanted.names = vec![name.to_owned()];
    let chain = issuer.renew_for_node(&wanted, machine_time()).unwrap();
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
fn a_ca_that_cannot_be_limited_reaches_the_nodes_only_on_request() {
    let mut kit = new_kit();
    apply(&mut kit, "--auto-renew --hand-over-ca").unwrap_err();
    apply(&mut kit, "--remove auto-renew").unwrap();
    kit.certificates = Certificates::Issued(Authority::generate("node").unwrap());
    let ca = kit.ca();
    assert!(apply(&mut kit, "--auto-renew").unwrap_err().to_string().contains("--hand-over-ca"));
    assert!(kit.issuer_for(HOST).unwrap().is_none());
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
    let (issuer, own) = (ca.issuer_for(&names).unwrap(), ca.issue_for_node(&names).unwrap());
    let facts = CertificateFacts::from_pem(own.certificate.as_bytes()).remove(0);
    let long_ago = UnixMillis(machine_time().0 - 7 * 365 * UnixMillis::DAY_MS);
    let stranger = Authority::generate("node").unwrap().issuer_for(&names).unwrap();
    for (signer, is_genuine) in [(&issuer, true), (&stranger, false)] {
        let signer = SigningCa::from_pem(signer.0.as_bytes()).unwrap();
        let mut chain = to_pem(&signer.renew_for_node(&facts, long_ago).unwrap()[..1]);
        verify(&chain, ca.certificate(), &names).unwrap_err();
        renew_if_expired(&mut chain, &issuer.0, ca.certificate()).unwrap();
        assert_eq!(verify(&chain, ca.certificate(), &names).is_ok(), is_genuine);
        ensure_key_matches(&chain, &own.key.0).unwrap();
    }
}
