//! What the machines' issuers may sign, and where the nodes keep them.

use std::net::Ipv4Addr;

use anyhow::{Context, Result};
use clap::Args;
use keystead_lifecycle::renewal::LOCAL_ISSUER_MARK;
use keystead_net::certificate_facts::CertificateFacts;
use rcgen::{
    CertificateParams, CidrSubnet, CustomExtension, GeneralSubtree, KeyPair, NameConstraints,
};
use serde::{Deserialize, Serialize};

use crate::prepared::encrypted::Secret;

const NAME_CONSTRAINTS_OID: [u64; 4] = [2, 5, 29, 30];
/// These write no folder with an issuer.
const WITHOUT_ISSUERS: [&str; 3] = ["drill", "operator", "reader"];

#[derive(Args)]
pub struct IssuerArguments {
    /// Let mbedTLS connect. An attacker who steals a machine's issuer can then impersonate any server to such clients.
    #[arg(long, conflicts_with_all = WITHOUT_ISSUERS)]
    pub risk_forged_names: bool,
    /// Let gRPC's C core connect to machines with an IP address. An attacker who steals their issuers can then impersonate any address.
    #[arg(long, conflicts_with_all = WITHOUT_ISSUERS)]
    pub risk_forged_addresses: bool,
    /// Keep each machine's issuer on that machine and out of the backups, as a new cluster does.
    #[arg(long, conflicts_with_all = WITHOUT_ISSUERS, help_heading = "An existing cluster")]
    pub local_issuers: bool,
}

/// This is a part of the kit. The default is what the kits of 0.6.0 mean.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct IssuerPolicy {
    pub is_local: bool,
    /// The name constraints are not critical, so a client that does not know them ignores them.
    pub risks_forged_names: bool,
    /// The issuer of a machine with an IP address has no constraint on addresses.
    pub risks_forged_addresses: bool,
}

impl IssuerPolicy {
    pub const OF_NEW_CLUSTER: Self =
        Self { is_local: true, risks_forged_names: false, risks_forged_addresses: false };

    pub fn apply(&mut self, arguments: &IssuerArguments) {
        self.is_local |= arguments.local_issuers;
        self.risks_forged_names |= arguments.risk_forged_names;
        self.risks_forged_addresses |= arguments.risk_forged_addresses;
    }

    pub fn risks(self) -> [bool; 2] {
        [self.risks_forged_names, self.risks_forged_addresses]
    }

    /// Tells the node where to keep this issuer.
    pub fn mark(self, issuer: Secret) -> Secret {
        if self.is_local { Secret([LOCAL_ISSUER_MARK, &issuer.0].concat()) } else { issuer }
    }

    pub fn warnings(self, has_issuers: bool) -> Vec<&'static str> {
        let mut warnings = Vec::new();
        if self.risks_forged_names {
            warnings.push(
                "with --risk-forged-names, an attacker who steals a machine's disk and seal can \
                 impersonate any server to a client with mbedTLS that trusts ca.pem",
            );
        }
        if self.risks_forged_addresses {
            warnings.push(
                "with --risk-forged-addresses, an attacker who steals a machine's disk and seal \
                 can impersonate any IP address to a client that trusts ca.pem",
            );
        }
        if !has_issuers && !warnings.is_empty() {
            return vec!["the --risk options have no effect, because the nodes renew nothing"];
        }
        warnings
    }

    /// Returns the extension that limits an issuer to these hosts.
    ///
    /// rcgen writes its own one before the basic constraints, which wolfSSL refuses, and always as
    /// critical. A custom extension comes last, so rcgen only encodes the value, in a draft.
    pub fn name_constraints(self, hosts: &[String]) -> Result<CustomExtension> {
        let mut draft = CertificateParams::default();
        draft.name_constraints = Some(NameConstraints {
            permitted_subtrees: self.permitted_subtrees(hosts),
            excluded_subtrees: Vec::new(),
        });
        let draft = draft.self_signed(&KeyPair::generate()?)?;
        let encoded = CertificateFacts::parse(draft.der()).and_then(|facts| facts.name_constraints);
        let encoded = encoded.context("encode the name constraints")?;
        let mut extension = CustomExtension::from_oid_content(&NAME_CONSTRAINTS_OID, encoded.der);
        extension.set_criticality(!self.risks_forged_names);
        Ok(extension)
    }

    /// A kind of name that the constraints do not mention is unlimited (RFC 5280, 4.2.1.10).
    fn permitted_subtrees(self, hosts: &[String]) -> Vec<GeneralSubtree> {
        let subnet = |address: Ipv4Addr| {
            GeneralSubtree::IpAddress(CidrSubnet::V4(address.octets(), [u8::MAX; 4]))
        };
        let mut names = Vec::new();
        let mut addresses = Vec::new();
        for host in hosts {
            match host.parse::<Ipv4Addr>() {
                Ok(address) => addresses.push(subnet(address)),
                Err(_) => names.push(GeneralSubtree::DnsName(host.clone())),
            }
        }
        // No server has this name or this address.
        if names.is_empty() {
            names.push(GeneralSubtree::DnsName("invalid".into()));
        }
        if addresses.is_empty() {
            addresses.push(subnet(Ipv4Addr::BROADCAST));
        } else if self.risks_forged_addresses {
            addresses.clear();
        }
        [names, addresses].concat()
    }
}
