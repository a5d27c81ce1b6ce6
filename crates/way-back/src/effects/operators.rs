//! The changes that only operators make.

use crate::documents;
use crate::event::{Event, account_of};
use crate::ledger::Ledger;
use crate::setting::{KeyPart, Setting, Switch};

/// Turns a switch on or off. Unless the trail tells otherwise, it was in the other position.
pub(super) fn turn(ledger: &mut Ledger, switch: Setting, is_on: bool) {
    if !ledger.entries.contains_key(&switch) {
        ledger.reveal(switch.clone(), (!is_on).then_some(true.into()));
    }
    ledger.write(switch, is_on.then_some(true.into()));
}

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
    turn(ledger, Setting::Switch(switch, name.to_owned()), is_on);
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
