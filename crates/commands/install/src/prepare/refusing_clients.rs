//! The TLS libraries that refuse a kit's chains. `scripts/long tls-clients` compares this with real clients.

use std::net::Ipv4Addr;

use serde::Serialize;

use super::authority::Authority;
use super::kit::{Certificates, Kit};

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Refusal {
    pub library: &'static str,
    /// The machines whose certificates the library refuses, also through the load balancer.
    pub machines: Vec<String>,
    /// Whether the library still connects by a DNS name.
    pub only_by_address: bool,
    pub remedy: &'static str,
}

pub fn find(kit: &Kit) -> Vec<Refusal> {
    if matches!(kit.certificates, Certificates::Own(_)) {
        return Vec::new();
    }
    let has_constraints = kit.renewing_ca().is_some_and(Authority::allows_intermediate);
    let is_address = |name: &String| name.parse::<Ipv4Addr>().is_ok();
    let mut with_address = kit.machines.clone();
    with_address.retain(|host| kit.names_of(host).iter().any(is_address));
    let because_of_address = |library, remedy| Refusal {
        library,
        machines: with_address.clone(),
        only_by_address: false,
        remedy,
    };

    let mut found = Vec::new();
    if has_constraints && !kit.issuers.risks_forged_names {
        // It does not know name constraints, and must refuse a critical extension that it does not know.
        found.push(Refusal {
            library: "mbedTLS",
            machines: kit.machines.clone(),
            only_by_address: false,
            remedy: "add --risk-forged-names",
        });
    } else {
        // Version 2 compares only DNS names, whatever the chain.
        found.push(Refusal {
            only_by_address: true,
            ..because_of_address("mbedTLS 2", "connect by a DNS name")
        });
    }
    if has_constraints {
        // It compares an address with the constraints on DNS names.
        found.push(because_of_address("wolfSSL", "use only DNS names"));
    }
    if has_constraints && !kit.issuers.risks_forged_addresses {
        // Its BoringSSL cannot check a constraint on addresses.
        let remedy = "use only DNS names, or add --risk-forged-addresses";
        found.push(because_of_address("gRPC's C core", remedy));
    }
    found.retain(|refusal| !refusal.machines.is_empty());
    found
}

pub fn summary(kit: &Kit) -> Vec<String> {
    let describe = |refusal: Refusal| {
        let Refusal { library, machines, only_by_address, remedy } = refusal;
        let how = if only_by_address { " by IP address" } else { "" };
        let machines =
            if machines == kit.machines { "any machine".to_owned() } else { machines.join(", ") };
        format!(
            "Clients with {library} cannot connect to {machines}{how}. If you have some, {remedy}."
        )
    };
    find(kit).into_iter().map(describe).collect()
}
