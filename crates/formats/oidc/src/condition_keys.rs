//! Turns the claims of a token into condition keys. A claim whose values cannot all be given is
//! marked as unknown, so that no policy takes it for absent.

use std::collections::BTreeMap;

use crate::json::Json;
use crate::jwt::Claims;

/// The members of an object with a longer path are unknown. Each member repeats the path, so this
/// bounds the memory that one token can take.
const MAX_OBJECT_PATH_BYTES: usize = 256;

/// The condition keys of a token. All names are in lower case.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ConditionKeys {
    /// One pair of key and value for each value.
    pub values: Vec<(String, String)>,
    pub unknown: Vec<String>,
    /// All keys that start with one of these prefixes are unknown too.
    pub unknown_prefixes: Vec<String>,
}

impl Claims {
    /// Returns the condition keys for an audience from [`Claims::matching_audience`].
    pub fn condition_keys(&self, audience: &str) -> ConditionKeys {
        let mut flat = FlatClaims::default();
        for (name, value) in &self.all_claims {
            flat.add(name.to_lowercase(), value);
        }
        // AWS documents this spelling of the claim behind the key `google/organization_number`.
        if let Some(value) = self.all_claims.get("google:organization_number") {
            flat.add("google/organization_number".to_owned(), value);
        }
        for name in &self.incomplete_claims {
            flat.values.insert(name.to_lowercase(), None);
            flat.with_unknown_members.push(name.to_lowercase());
        }
        // AWS defines these four keys. A claim such as `SUB` or `oaud` cannot stand in for them.
        flat.values.insert("aud".to_owned(), Some(vec![audience.to_owned()]));
        flat.values.insert("oaud".to_owned(), Some(self.audiences.clone()));
        flat.values.insert("sub".to_owned(), Some(vec![self.subject.clone()]));
        flat.values.insert("amr".to_owned(), self.authentication_methods());

        let issuer = self.issuer.as_str().to_lowercase();
        let mut keys = ConditionKeys::default();
        for (path, values) in flat.values {
            let key = format!("{issuer}:{path}");
            // A claim such as `8443:sub` must not speak for the issuer on that port.
            let is_of_this_issuer = self.issuer.claim_in_key(&key).is_some();
            match values {
                Some(values) if is_of_this_issuer => {
                    keys.values.extend(values.into_iter().map(|value| (key.clone(), value)));
                }
                _ => keys.unknown.push(key),
            }
        }
        for path in flat.with_unknown_members {
            keys.unknown_prefixes.push(format!("{issuer}:{path}/"));
        }
        keys
    }

    /// Returns the values of the claim `amr`, or `None` if they are unknown.
    pub fn authentication_methods(&self) -> Option<Vec<String>> {
        if self.incomplete_claims.iter().any(|name| name == "amr") {
            return None;
        }
        match self.all_claims.get("amr") {
            Some(methods) => methods.to_texts(),
            None => Some(Vec::new()),
        }
    }
}

/// Claims by their paths in lower case. The member `b` of the claim `a` has the path `a/b`.
#[derive(Default)]
struct FlatClaims {
    /// `None` stands for unknown values.
    values: BTreeMap<String, Option<Vec<String>>>,
    with_unknown_members: Vec<String>,
}

impl FlatClaims {
    fn add(&mut self, path: String, value: &Json) {
        let texts = value.to_texts();
        match value {
            Json::Object(members) if path.len() <= MAX_OBJECT_PATH_BYTES => {
                for (name, member) in members {
                    self.add(format!("{path}/{}", name.to_lowercase()), member);
                }
            }
            _ if texts.is_none() => self.with_unknown_members.push(path.clone()),
            _ => {}
        }
        // A policy cannot say which of two claims with the same path it means.
        let is_ambiguous = self.values.get(&path).is_some_and(|earlier| *earlier != texts);
        self.values.insert(path, if is_ambiguous { None } else { texts });
    }
}
