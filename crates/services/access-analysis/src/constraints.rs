//! What holds between the condition keys of every request.

use std::collections::BTreeMap;

use keystead_policy::Action;
use keystead_policy::symbolic::Formula;
use keystead_review_api::PrincipalKind;
use keystead_types::{AccountId, Principal};

use crate::actor::{Callers, Exceptions};
use crate::choices::{CONTEXT_NAMES, CONTEXT_PREFIX, is_stored_key_id};
use crate::domains::{PRINCIPAL_TAG, PRINCIPAL_TYPES, VIA_KEYS, is_claim};
use crate::requests::{IDENTITY_LACKS, Requests};

/// A request has both of these if its credentials are temporary, and otherwise neither.
const SESSION_KEYS: [&str; 2] = ["aws:tokenissuetime", "aws:multifactorauthpresent"];
const ANY_ACCOUNT: &str = "????????????";
const ARN: &str = "aws:principalarn";
const USER_ID: &str = "aws:userid";

impl Requests<'_> {
    /// Returns the constraints on the keys that a formula tests.
    pub fn constraints(self, action: Action, formula: &Formula) -> Formula {
        let tested = Tested(formula.keys());
        let of_names = match &self.actor.callers {
            Callers::AnySession(Principal::Session { id, .. }) => {
                tested.like(USER_ID, &format!("{id}:??*"))
            }
            Callers::AnySession(federated) => {
                tested.federated_user(&federated.account().to_string())
            }
            Callers::Members(_, others) if self.actor.kind == PrincipalKind::Anyone => {
                tested.member(ANY_ACCOUNT) & tested.none_of(others, None) & tested.stranger(others)
            }
            Callers::Members(id, others) => {
                tested.member(&id.to_string()) & tested.none_of(others, Some(*id))
            }
            Callers::One(_) | Callers::External(_) => Formula::ALWAYS,
        };
        let has_open_context = self.domain(action, CONTEXT_NAMES).is_some();
        Formula::all([
            of_names,
            tested.credentials(),
            tested.grant(has_open_context),
            tested.stored_key(),
        ])
    }
}

/// Builds formulas that leave out all keys but these.
struct Tested<'a>(BTreeMap<String, &'a str>);

impl Tested<'_> {
    fn on(&self, key: &str, formula: impl FnOnce(&str) -> Formula) -> Formula {
        self.0.get(key).map_or(Formula::ALWAYS, |spelling| formula(spelling))
    }

    fn like(&self, key: &str, pattern: &str) -> Formula {
        self.on(key, |key| Formula::like(key, pattern))
    }

    fn unlike(&self, key: &str, pattern: &str) -> Formula {
        self.on(key, |key| !Formula::like(key, pattern))
    }

    fn present(&self, keys: &[&str]) -> Formula {
        Formula::all(keys.iter().map(|key| self.on(key, Formula::is_present)))
    }

    fn absent(&self, is_it: impl Fn(&str) -> bool) -> Formula {
        let keys = self.0.iter().filter(|(key, _)| is_it(key));
        Formula::all(keys.map(|(_, spelling)| !Formula::is_present(spelling)))
    }

    fn credentials(&self) -> Formula {
        let direct =
            self.like("aws:viaawsservice", "false") & self.absent(|it| VIA_KEYS.contains(&it));
        let by_service = self.like("aws:viaawsservice", "true") & self.present(&VIA_KEYS);
        (direct.clone() & self.absent(|key| SESSION_KEYS.contains(&key)))
            | (self.present(&SESSION_KEYS) & (direct | by_service))
    }

    /// A request for a stored key names its KMS key by the ARN, and has no other encryption context.
    fn stored_key(&self) -> Formula {
        self.on("keystead:storedkeyuse", |key| {
            let is_other = |name: &str| {
                name == "kms:requestalias"
                    || (name.starts_with(CONTEXT_PREFIX) && !is_stored_key_id(name))
            };
            !Formula::is_present(key) | self.absent(is_other)
        })
    }

    /// In CreateGrant, the encryption context is that of the constraint.
    fn grant(&self, has_open_context: bool) -> Formula {
        self.on("kms:grantconstrainttype", |key| {
            let has_type =
                Formula::equals(key, &["EncryptionContextSubset", "EncryptionContextEquals"]);
            let has_context = Formula::constant(has_open_context)
                & Formula::is_present("kms:EncryptionContextKeys");
            (!has_type.clone() & !has_context.clone()) | (has_type & has_context)
        })
    }

    fn member(&self, account: &str) -> Formula {
        let arn = |resource| self.like(ARN, &format!("arn:aws:iam::{account}:{resource}"));
        let no_role = self.absent(|key| {
            is_claim(key) || matches!(key, "aws:sourceidentity" | "aws:federatedprovider")
        });
        let no_user = self.absent(|key| key == "aws:username");
        let session = no_user.clone() & self.present(&SESSION_KEYS);
        let bare = self.absent(|key| key.starts_with(PRINCIPAL_TAG) || key == IDENTITY_LACKS);
        let kinds = [
            arn("root") & self.like(USER_ID, account) & no_user & no_role.clone() & bare,
            arn("user/?*")
                & self.like(USER_ID, "AIDA*")
                & self.like("aws:username", "?*")
                & no_role.clone(),
            arn("role/?*") & self.like(USER_ID, "AROA*:??*") & session.clone(),
            self.federated_user(account) & session & no_role,
        ];
        if kinds.iter().all(|kind| *kind == Formula::ALWAYS) {
            return Formula::ALWAYS;
        }
        let typed = PRINCIPAL_TYPES.iter().zip(kinds);
        Formula::any(typed.map(|(name, kind)| Formula::equals("aws:PrincipalType", &[name]) & kind))
    }

    fn federated_user(&self, account: &str) -> Formula {
        self.like(ARN, &format!("arn:aws:sts::{account}:federated-user/??*"))
            & self.like(USER_ID, &format!("{account}:??*"))
    }

    /// Excludes the principals that have other actors, or that are not of `account`.
    fn none_of(&self, others: &Exceptions, account: Option<AccountId>) -> Formula {
        let ids = others.ids.iter().filter(|(_, owner)| owner.is_none() || *owner != account);
        self.on(ARN, |key| !Formula::equals(key, &Vec::from_iter(&others.arns)))
            & Formula::all(ids.map(|(id, _)| self.unlike(USER_ID, &format!("{id}*"))))
    }

    fn stranger(&self, others: &Exceptions) -> Formula {
        let named = Vec::from_iter(others.accounts.iter().map(ToString::to_string));
        let accounts = ["aws:principalaccount", "kms:calleraccount"].map(|key| {
            self.like(key, ANY_ACCOUNT) & self.on(key, |key| !Formula::equals(key, &named))
        });
        let names = named.iter().map(|id| {
            self.unlike(ARN, &format!("arn:aws:???::{id}:*"))
                & self.unlike(USER_ID, &format!("{id}*"))
        });
        Formula::all(accounts.into_iter().chain(names))
    }
}
