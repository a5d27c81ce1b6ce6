//! The way back for credentials, people, and the switches of operators.

use std::collections::BTreeSet;

use serde_json::json;

use super::{Case, NO_EARLIER_VALUE, Phase, Remedy};
use crate::command::Command;
use crate::event::text;
use crate::setting::{Setting, Switch};

const REVOKE: &str = "credentials revoke --with-descendants --yes";
/// With --if-exists, a spared credential need not stem from the target.
const REVOKE_IF_EXISTS: &str = "credentials revoke --with-descendants --if-exists --yes";

/// Returns what a revocation of `target` must leave working: what the trace spares, and what the
/// earlier revocations of that target have spared, unless it has leaked.
fn spared<'a>(target: &Setting, case: Case<'a>) -> BTreeSet<&'a String> {
    let earlier = case.ledger.spared.get(target).into_iter().flatten();
    earlier.filter(|id| !case.findings.leaked.contains(*id)).chain(&case.findings.spared).collect()
}

fn sparing(revoke: Command, spared: &BTreeSet<&String>) -> Command {
    spared.iter().fold(revoke, |command, id| command.with("spare", id))
}

pub(super) fn of_credential(id: &str, case: Case<'_>) -> Option<Remedy> {
    let present = case.entry.present.as_ref().map(text);
    let spared = spared(&Setting::Credential(id.to_owned()), case);
    let words = match (present, case.entry.wanted.as_ref().map(text)) {
        (None, _) => {
            let reason = format!(
                "{id} is permanently revoked or deleted. Its holder needs a new credential."
            );
            return Some(Remedy::none(reason));
        }
        (_, None) if case.findings.spared.contains(id) => return None,
        (_, None) if id.starts_with("ASIA") && spared.is_empty() => REVOKE,
        // Another step may have ended it already.
        (_, None) => {
            let revoke = sparing(Command::keystead(REVOKE_IF_EXISTS, &[id]), &spared);
            return Some(Remedy::run(Phase::Credentials, [revoke]));
        }
        (_, Some("Active")) if case.findings.leaked.contains(id) => return None,
        (_, Some("Active")) => {
            let activate = Command::keystead("access-key activate", &[id]);
            return Some(Remedy::run(Phase::Clients, [activate]));
        }
        (_, Some(_)) => "access-key deactivate --yes",
    };
    Some(Remedy::run(Phase::Credentials, [Command::keystead(words, &[id])]))
}

pub(super) fn of_enrolment(account: &str, fingerprint: &str, case: Case<'_>) -> Option<Remedy> {
    let mut commands = Vec::new();
    if case.entry.present.is_some() {
        let spared = spared(&Setting::Credential(fingerprint.to_owned()), case);
        let words = if spared.is_empty() { REVOKE } else { REVOKE_IF_EXISTS };
        let revoke = Command::keystead(words, &[fingerprint]).with("account", account);
        commands.push(sparing(revoke, &spared));
    }
    let Some(client) = &case.entry.wanted else {
        return Some(Remedy::run(Phase::Credentials, commands));
    };
    let name = text(&client["role"]).strip_prefix("kmip-");
    Some(match name {
        Some(name) if commands.is_empty() && !case.findings.leaked.contains(fingerprint) => {
            let enrol = Command::keystead("kmip renew", &[name]).with("key", text(&client["key"]));
            Remedy::run(Phase::Clients, [enrol.with("fingerprint", fingerprint)])
        }
        _ if commands.is_empty() => Remedy::none(NO_EARLIER_VALUE),
        _ => Remedy::run(Phase::Credentials, commands).note_if(
            true,
            "This certificate served another role or key before. Enrol it for those.",
        ),
    })
}

pub(super) fn of_person(
    person: &Setting,
    account: &str,
    issuer: &str,
    subject: &str,
    case: Case<'_>,
) -> Option<Remedy> {
    let command = |words: &'static str| {
        let command = Command::keystead(words, &[]).with("issuer", issuer);
        command.with("subject", subject).with("account", account)
    };
    if !case.entry.is_known {
        return Some(Remedy::none(format!(
            "It is unknown whether the subject {subject} of {issuer} was revoked before. If that \
             person should have access, run `keystead credentials readmit`."
        )));
    }
    if case.entry.wanted.is_none() {
        return Some(Remedy::run(Phase::Clients, [command("credentials readmit")]));
    }
    let spared = spared(person, case);
    let words = match spared.is_empty() {
        true => "credentials revoke --yes",
        false => "credentials revoke --if-exists --yes",
    };
    let note = "The trail lacks the first revocation of this person, and so what it has spared. \
                First run this with --plan in place of --yes, and add --spare for what must stay.";
    let remedy = Remedy::run(Phase::Credentials, [sparing(command(words), &spared)]);
    Some(remedy.note_if(!case.ledger.spared.contains_key(person), note))
}

pub(super) fn of_switch(switch: Switch, name: &str, case: Case<'_>) -> Option<Remedy> {
    let named = |words: &'static str| Command::keystead(words, &[name]);
    let key_store = |operation: &str| Command::kms(operation, json!({ "CustomKeyStoreId": name }));
    let (phase, command) = match (switch, case.entry.wanted.is_some()) {
        (Switch::AccountIsActive, true) => (Phase::Cluster, named("account resume")),
        // A suspended account refuses the other steps.
        (Switch::AccountIsActive, false) => (Phase::DisableKeys, named("account suspend")),
        (Switch::ServiceIsActive, true) => (Phase::Cluster, named("service resume")),
        (Switch::ServiceIsActive, false) => (Phase::Cluster, named("service suspend")),
        (Switch::OperatorIsExcluded, true) => (Phase::Cluster, named("operator exclude")),
        (Switch::OperatorIsExcluded, false) => (Phase::Cluster, named("operator readmit")),
        (Switch::OperatorRenewal, is_on) => {
            let position = if is_on { "on" } else { "off" };
            (Phase::Cluster, Command::keystead("operator renewal", &[position]))
        }
        (Switch::DualControl, _) => {
            return Some(Remedy::none(
                "Dual control needs the holders of the shares. Check `keystead dual-control status` \
                 with them, and turn it on or off.",
            ));
        }
        (Switch::RegionIsPeer, true) => {
            return Some(Remedy::none(format!(
                "The trail lacks the card of {name}. Connect it again with `keystead region peer add`."
            )));
        }
        (Switch::RegionIsPeer, false) => {
            let note = "That Region keeps the key material that it has received.";
            let remedy = Remedy::run(Phase::Cluster, [named("region peer remove")]);
            return Some(remedy.note_if(true, note));
        }
        (Switch::KeyStoreIsConnected, true) => (Phase::Clients, key_store("ConnectCustomKeyStore")),
        (Switch::KeyStoreIsConnected, false) => {
            return Some(Remedy::none(format!(
                "The keys of {name} may have encrypted data since. If nobody needs them, run \
                 `aws kms disconnect-custom-key-store`."
            )));
        }
    };
    Some(Remedy::run(phase, [command]))
}
