//! Decides whether somebody else could make a call only because of the intruder's changes.
//!
//! Such a call counts as the intruder's. The caller's own credentials do not, because an intruder can
//! name innocent principals too.

use keystead_policy::Action;
use keystead_types::PARTITION;
use serde_json::Value;

use crate::documents::{Clauses, clauses, covers_action, is_allow, root_of};
use crate::event::{Event, account_of, items, name_of, text};
use crate::ledger::Ledger;
use crate::rights::{self, Rights};
use crate::setting::{Entity, IamPart, KeyPart, Kind, Setting};

/// A request that was authorised just before a repair may have its record just after it.
const OVERLAP_SECONDS: u64 = 2;

/// Who has made a call, as far as its record tells.
#[derive(Default)]
struct Caller<'a> {
    account: &'a str,
    /// The caller's ARN, and that of a session's role. A copy for another account has neither.
    arns: Vec<&'a str>,
    /// The ARN of an OIDC provider.
    provider: Option<String>,
    /// For a certificate, which a trust policy admits as a service.
    is_service: bool,
    /// The condition keys whose values the record has, in lower case.
    facts: Vec<(String, &'a str)>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    No,
    /// The record lacks the caller's ARN.
    Perhaps,
    /// The statement is for the whole account, or for everybody.
    AsOneOfMany,
    ByName,
}

impl<'a> Caller<'a> {
    fn of(event: &'a Event) -> Self {
        let identity = event.identity();
        let role = &identity["sessionContext"]["sessionIssuer"]["arn"];
        let arns = Vec::from_iter([role, &identity["arn"]].into_iter().filter_map(Value::as_str));
        let account = text(&identity["accountId"]);
        let mut facts = vec![
            ("sts:externalid".to_owned(), event.parameter("externalId")),
            ("sts:rolesessionname".to_owned(), event.parameter("roleSessionName")),
            ("aws:principalaccount".to_owned(), account),
        ];
        facts.extend(arns.first().map(|arn| ("aws:principalarn".to_owned(), *arn)));
        let Some(issuer) = event.response()["provider"].as_str() else {
            return Self { account, arns, facts, ..Self::default() };
        };
        let issuer = issuer.split_once("://").map_or(issuer, |(_, rest)| rest);
        for (claim, member) in [("sub", "subjectFromWebIdentityToken"), ("aud", "audience")] {
            let key = format!("{issuer}:{claim}").to_lowercase();
            facts.push((key, text(&event.response()[member])));
        }
        let account = account_of(event.parameter("roleArn"));
        let provider = format!("arn:{PARTITION}:iam::{account}:oidc-provider/{issuer}");
        Self { provider: Some(provider), facts, ..Self::default() }
    }

    fn with_certificate(uri: &'a str) -> Self {
        let facts = vec![("aws:principaltag/x509san/uri".to_owned(), uri)];
        Self { is_service: true, facts, ..Self::default() }
    }

    fn matches(&self, clause: &Value) -> Match {
        let principal = &clause["Principal"];
        let name = text(&principal["AWS"]);
        let is_provider = self.provider.as_ref().is_some_and(|arn| principal["Federated"] == *arn);
        if is_provider || self.arns.contains(&name) {
            Match::ByName
        } else if name == "*" || name == root_of(self.account) {
            Match::AsOneOfMany
        } else if self.is_service && principal["Service"].is_string() {
            Match::ByName
        } else if principal.is_null()
            || (self.arns.is_empty()
                && !self.account.is_empty()
                && account_of(name) == self.account)
        {
            Match::Perhaps
        } else {
            Match::No
        }
    }

    /// Returns whether the conditions of a clause hold, unless the record does not tell.
    fn meets_conditions(&self, clause: &Value) -> Option<bool> {
        let mut is_certain = true;
        for (operator, tests) in clause["Condition"].as_object().into_iter().flatten() {
            for (key, expected) in tests.as_object().into_iter().flatten() {
                let fact = self.facts.iter().find(|(known, _)| known.eq_ignore_ascii_case(key));
                let mut expected = items(expected).iter().map(text);
                let holds = match (operator.as_str(), fact) {
                    ("StringEquals", Some((_, fact))) => expected.any(|value| value == *fact),
                    ("StringLike" | "ArnLike" | "ArnEquals", Some((_, fact))) => {
                        expected.any(|pattern| is_like(pattern, fact))
                    }
                    _ => {
                        is_certain = false;
                        true
                    }
                };
                if !holds {
                    return Some(false);
                }
            }
        }
        is_certain.then_some(true)
    }

    /// Returns how well the clauses that allow `action` match, of those that pass `filter`.
    fn best_allow(
        &self,
        clauses: &Clauses,
        action: &str,
        filter: impl Fn(&String, &Value) -> bool,
    ) -> Match {
        let allowing = clauses.iter().filter(|(key, clause)| {
            is_allow(clause) && covers_action(clause, action) && filter(key, clause)
        });
        allowing.map(|(_, clause)| self.matches(clause)).max().unwrap_or(Match::No)
    }

    /// Whether the caller needed the difference between the two policies for `action`.
    fn is_admitted(&self, wanted: Option<&Value>, present: Option<&Value>, action: &str) -> bool {
        let wanted = clauses(wanted);
        let present = clauses(present);
        let was_denied = wanted.iter().any(|(key, clause)| {
            let applies = self.matches(clause) > Match::Perhaps
                && self.meets_conditions(clause) == Some(true);
            !is_allow(clause)
                && !present.contains_key(key)
                && covers_action(clause, action)
                && applies
        });
        let by_intruder = self.best_allow(&present, action, |key, clause| {
            !wanted.contains_key(key) && self.meets_conditions(clause) != Some(false)
        });
        // A condition that the record cannot decide has held if the intruder's clauses have it too.
        let is_kept = |clause: &Value| {
            let mut added = present.iter().filter(|(key, _)| !wanted.contains_key(*key));
            added.all(|(_, new)| {
                self.matches(new) == Match::No || new["Condition"] == clause["Condition"]
            })
        };
        let by_owner = self.best_allow(&wanted, action, |_, clause| {
            self.meets_conditions(clause).unwrap_or_else(|| is_kept(clause))
        });
        was_denied || (by_intruder != Match::No && by_owner == Match::No)
    }

    /// Whether the policy names the caller, who then needs no policy of its own.
    fn is_named_in(&self, policy: Option<&Value>, action: &str) -> bool {
        self.best_allow(&clauses(policy), action, |_, _| true) == Match::ByName
    }
}

/// Whether `text` matches a pattern with the wildcards `*` and `?`.
fn is_like(pattern: &str, text: &str) -> bool {
    let text = Vec::from_iter(text.chars());
    // Whether the pattern so far matches the first 0, 1, 2, ... characters.
    let mut matches = vec![false; text.len() + 1];
    matches[0] = true;
    for wanted in pattern.chars() {
        let mut next = vec![wanted == '*' && matches[0]];
        for (place, character) in text.iter().enumerate() {
            next.push(match wanted {
                '*' => matches[place + 1] || next[place],
                _ => matches[place] && (wanted == '?' || wanted == *character),
            });
        }
        matches = next;
    }
    matches[text.len()]
}

/// Returns the user or the role that has made the call.
fn calling_entity(event: &Event, ledger: &Ledger) -> Option<Entity> {
    let identity = event.identity();
    let issuer = &identity["sessionContext"]["sessionIssuer"]["arn"];
    let arn = issuer.as_str().unwrap_or(text(&identity["arn"]));
    Some(ledger.entity(account_of(arn), Kind::of_principal(arn)?, name_of(arn)))
}

/// Whether the caller's own credential works only because of the intruder.
fn has_credential_from_intruder(event: &Event, ledger: &Ledger, caller: Option<&Entity>) -> bool {
    let data = event.additional_data();
    let access_keys = [&event.identity()["accessKeyId"], &data["keysteadSourceAccessKey"]];
    let is_reactivated = access_keys.into_iter().any(|id| {
        let entry = ledger.changed(&Setting::Credential(text(id).to_owned()));
        entry.is_some_and(|entry| entry.wanted == Some("Inactive".into()))
    });
    let by_certificate = caller.zip(data["keysteadCertificateUri"].as_str());
    let is_trusted = by_certificate.is_some_and(|(role, uri)| {
        ledger.changed(&role.part(IamPart::Trust)).is_some_and(|trust| {
            let holder = Caller::with_certificate(uri);
            holder.is_admitted(trust.wanted.as_ref(), trust.present.as_ref(), "sts:AssumeRole")
        })
    });
    is_reactivated || is_trusted
}

/// Whether a person has signed in through a provider, an audience or a readmission of the intruder.
fn is_signed_in_by_intruder(event: &Event, ledger: &Ledger, provider: &str) -> bool {
    let response = event.response();
    let person = Setting::RevokedPerson {
        account: account_of(provider).to_owned(),
        issuer: text(&response["provider"]).to_owned(),
        subject: text(&response["subjectFromWebIdentityToken"]).to_owned(),
    };
    let provider = ledger.entity_by_arn(Kind::Provider, provider);
    let client_id = IamPart::ClientId(text(&response["audience"]).to_owned());
    [provider.part(IamPart::Existence), provider.part(client_id)]
        .iter()
        .any(|setting| ledger.is_made_by_intruder(setting))
        || ledger.changed(&person).is_some_and(|entry| entry.present.is_none())
}

/// Returns whose rights the call has used. `history` gives the times of earlier changes.
pub(crate) fn rights_of(event: &Event, ledger: &Ledger, history: &[Event]) -> Rights {
    let caller = Caller::of(event);
    let entity = calling_entity(event, ledger);
    let is_signed_in = |provider: &String| is_signed_in_by_intruder(event, ledger, provider);
    if has_credential_from_intruder(event, ledger, entity.as_ref())
        || caller.provider.as_ref().is_some_and(is_signed_in)
    {
        return Rights::OfIntruder;
    }
    let key = event.key();
    let grants = items(&event.additional_data()["keysteadGrants"]);
    if !grants.is_empty() {
        let is_of_intruder =
            |id: &Value| ledger.is_made_by_intruder(&KeyPart::Grant(text(id).to_owned()).of(&key));
        return if grants.iter().any(is_of_intruder) { Rights::OfIntruder } else { Rights::Own };
    }

    let service = match event.service() {
        "credentials" | "stored-keys" => "keystead",
        service => service,
    };
    let action = Action::find(&format!("{service}:{}", event.operation())).map(Action::name);
    let role_arn = event.parameters()["roleArn"].as_str();
    let resource_policy = match role_arn {
        Some(arn) => ledger.entity(account_of(arn), Kind::Role, name_of(arn)).part(IamPart::Trust),
        None => KeyPart::Policy.of(&key),
    };
    let mut is_named_by_intruder = false;
    if let Some((entry, action)) = ledger.entries.get(&resource_policy).zip(action) {
        let wanted = entry.wanted.as_ref();
        let is_just_repaired =
            event.seconds <= history[entry.last_change].seconds + OVERLAP_SECONDS;
        let of_intruder = match entry.differs() {
            true => entry.present.as_ref(),
            false => entry.replaced.as_ref().filter(|_| is_just_repaired),
        };
        if of_intruder.is_some() && caller.is_admitted(wanted, of_intruder, action) {
            return Rights::OfIntruder;
        }
        if caller.is_named_in(wanted, action) {
            return Rights::Own;
        }
        is_named_by_intruder = caller.is_named_in(of_intruder, action);
    }
    let resource = role_arn.or(Some(key.as_str()).filter(|key| !key.is_empty()));
    entity.map_or(Rights::Own, |entity| {
        rights::used_by(ledger, &entity, action, resource, is_named_by_intruder)
    })
}
