//! The changes that only operators make.

use crate::documents;
use crate::event::{Event, account_of};
use crate::ledger::Ledger;
use crate::setting::{KeyPart, Setting, Switch};

/// These succeed also if nothing was suspended or excluded, so they prove no earlier value.
const LIFTINGS: [&str; 3] = ["ResumeAccount", "ResumeService", "ReadmitOperator"];

pub(crate) fn turn_switch(event: &Event, ledger: &mut Ledger) {
    let (switch, name, is_on) = match event.operation() {
        "CreateAccount" | "ResumeAccount" => (Switch::AccountIsActive, event.account(), true),
        "SuspendAccount" => (Switch::AccountIsActive, event.account(), false),
        "AddService" | "ResumeService" => {
            (Switch::ServiceIsActive, event.parameter("service"), true)
        }
        "SuspendService" => (Switch::ServiceIsActive, event.parameter("service"), false),
        "ExcludeOperator" => (Switch::OperatorIsExcluded, event.parameter("operator"), true),
        "ReadmitOperator" => (Switch::OperatorIsExcluded, event.parameter("operator"), false),
        "EnableDualControl" => (Switch::DualControl, "", true),
        "DisableDualControl" => (Switch::DualControl, "", false),
        "EnableOperatorRenewal" => (Switch::OperatorRenewal, "", true),
        "DisableOperatorRenewal" => (Switch::OperatorRenewal, "", false),
        "AddRegionPeer" => (Switch::RegionIsPeer, event.parameter("peer"), true),
        "RemoveRegionPeer" => (Switch::RegionIsPeer, event.parameter("peer"), false),
        _ => return,
    };
    let setting = Setting::Switch(switch, name.to_owned());
    if !LIFTINGS.contains(&event.operation()) {
        ledger.assume(&setting, (!is_on).then_some(true.into()));
    }
    ledger.write(setting, is_on.then_some(true.into()));
    super::credentials::create(event, ledger);
}

pub(crate) fn break_glass(event: &Event, ledger: &mut Ledger) {
    if let Some(name) = event.parameters()["keyPolicy"].as_str() {
        let key = event.key_named(name);
        ledger
            .set_in_passing(KeyPart::Policy.of(&key), documents::default_policy(account_of(&key)));
    }
    super::credentials::create(event, ledger);
}
