//! Finds the present aliases of the keys in audit records, because people know their keys by those.

use std::collections::{BTreeMap, BTreeSet};

use keystead_audit_store::Record;
use keystead_review_api::ListKeyAliases;
use keystead_types::KeyArn;

use super::source::Source;

/// A request with this many key ids stays below the limit of a body.
const KEYS_PER_CALL: usize = 500;

/// One alias of each key that has one, by the key's ARN.
pub type AliasesByArn = BTreeMap<String, String>;

/// Prefers the alias that the user has `typed`. Leaves a key out if the source cannot or may not tell its aliases. Its id then names it.
pub async fn of_keys_in(lines: &[String], typed: &str, source: &Source) -> AliasesByArn {
    let mut keys_by_account = BTreeMap::<_, BTreeMap<String, BTreeSet<String>>>::new();
    for record in lines.iter().filter_map(|line| Record::parse(line.as_bytes())) {
        for (_, name) in record.resources() {
            if let Ok(arn) = name.parse::<KeyArn>() {
                let keys = keys_by_account.entry(arn.account).or_default();
                keys.entry(arn.id.to_string()).or_default().insert(name.to_owned());
            }
        }
    }
    let mut found = AliasesByArn::new();
    for (account, arns_by_id) in keys_by_account {
        let Some(backend) = source.backend(account.to_string()) else { break };
        for key_ids in Vec::from_iter(arns_by_id.keys().cloned()).chunks(KEYS_PER_CALL) {
            let request = ListKeyAliases { key_ids: key_ids.to_vec() };
            let Ok(answer) = backend.review(&request).await else {
                return without_ambiguous(found);
            };
            for (id, aliases) in answer.aliases {
                let alias = aliases.iter().find(|alias| *alias == typed).or(aliases.first());
                let Some(alias) = alias else { continue };
                let arns = arns_by_id.get(&id).into_iter().flatten();
                found.extend(arns.map(|arn| (arn.clone(), alias.clone())));
            }
        }
    }
    without_ambiguous(found)
}

/// Two accounts can have an alias of the same name. Only the ids tell their keys apart.
fn without_ambiguous(mut aliases: AliasesByArn) -> AliasesByArn {
    let mut key_counts = BTreeMap::<String, usize>::new();
    for alias in aliases.values() {
        *key_counts.entry(alias.clone()).or_default() += 1;
    }
    aliases.retain(|_, alias| key_counts[alias] == 1);
    aliases
}
