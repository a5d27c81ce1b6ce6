//! The part of the security report about defaults that allow more than they did in 0.4.0.

use std::time::Duration;

use keystead_admin_api::proto::{WidenedAccess, WidenedAccessReport};
use keystead_state_machine::{COPY_PROOFS_VERSION, View};
use keystead_transit::Mounts;

const EARLIER_LOGIN_LIFETIME: Duration = Duration::from_secs(3600);
const WIDER_PERMISSIONS: [&str; 4] = [
    "In transit, kms:GenerateMac and kms:VerifyMac work with a key of any type",
    "In transit, kms:RotateKeyOnDemand rotates keys for signatures and MACs",
    "In transit, kms:DisableKey retires versions, and kms:EnableKey brings them back",
    "In transit, kms:CreateKey and kms:CreateAlias let encrypt create a missing key",
];

/// `transit` has the settings of this node, if it serves that API.
pub(crate) fn report(view: &View, transit: Option<&Mounts>) -> WidenedAccessReport {
    // This cluster version came with 0.5.0, and the state records when a cluster was raised to it.
    let began_earlier =
        view.cluster_version() < COPY_PROOFS_VERSION || view.copy_proofs_since().0 > 0;
    WidenedAccessReport { changes: if began_earlier { changes(transit) } else { Vec::new() } }
}

fn changes(transit: Option<&Mounts>) -> Vec<WidenedAccess> {
    // A node cannot see the profiles of its clients.
    let mut found = vec![row(
        "Without --profile, commands may trust the system's CAs beside a profile's ca_bundle",
        "KEYSTEAD_CA_BUNDLE_ONLY=true on the clients",
    )];
    let Some(mounts) = transit else { return found };
    if mounts.max_token_lifetime() > EARLIER_LOGIN_LIFETIME {
        found.push(row(
            "A login to transit can be renewed for more than an hour",
            r#"transit.max_token_lifetime = "1h""#,
        ));
    }
    if !mounts.earlier_behaviour().narrow_permissions {
        let remedy = "transit.narrow_permissions = true";
        found.extend(WIDER_PERMISSIONS.map(|change| row(change, remedy)));
    }
    found
}

fn row(change: &str, remedy: &str) -> WidenedAccess {
    WidenedAccess { change: change.to_owned(), remedy: remedy.to_owned() }
}

#[cfg(test)]
mod tests {
    use keystead_transit::EarlierBehaviour;

    use super::*;

    #[test]
    fn each_setting_removes_only_its_own_rows() {
        let named = |mounts: Option<&Mounts>| {
            ["max_token_lifetime", "narrow_permissions"]
                .map(|name| changes(mounts).iter().any(|found| found.remedy.contains(name)))
        };
        let usual = Mounts::of_account("111122223333".parse().unwrap());
        let short = usual.clone().with_max_token_lifetime(EARLIER_LOGIN_LIFETIME).unwrap();
        let earlier = EarlierBehaviour { narrow_permissions: true, ..EarlierBehaviour::default() };
        let narrow = usual.clone().with_earlier_behaviour(earlier);
        assert_eq!(named(None), [false, false]);
        assert_eq!(named(Some(&usual)), [true, true]);
        assert_eq!(named(Some(&short)), [false, true]);
        assert_eq!(named(Some(&narrow)), [true, false]);
    }
}
