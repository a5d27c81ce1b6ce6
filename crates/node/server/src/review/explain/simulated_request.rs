//! Parses the request that an operator wants to simulate: its action, key and condition keys.

use std::collections::BTreeMap;

use keystead_access_analysis::Given;
use keystead_admin_api::proto;
use keystead_api::Error;
use keystead_auth::conditions::Simulation;
use keystead_auth::resolve::{Resolver, Target};
use keystead_auth::resource::{RequestedName, ResolvedTarget, Resource};
use keystead_kms::actions::{KeyAction, key_action};
use keystead_policy::{Action, condition_key};
use keystead_region::clock;
use keystead_types::{AccountId, KeyArn};

use super::{ExplainError, Explainer};

/// The prefix of condition keys that refer to the encryption context.
const ENCRYPTION_CONTEXT_PREFIX: &str = "kms:EncryptionContext:";

/// Limits on the condition values of one simulation. `who_can` copies them for every principal.
const MAX_CONTEXT_VALUES: usize = 1000;
const MAX_CONTEXT_BYTES: usize = 64 * 1024;

pub(super) struct SimulatedRequest<'a> {
    pub(super) action: &'static KeyAction,
    pub(super) key: &'a str,
    /// The account in which to look up `key`, unless `key` is an ARN.
    pub(super) account: Option<AccountId>,
    pub(super) simulation: Simulation,
    encryption_context: BTreeMap<String, String>,
}

impl<'a> SimulatedRequest<'a> {
    pub(super) fn parse(asked: &'a proto::Supposition) -> Result<Self, ExplainError> {
        let action = Action::find(&asked.action).and_then(key_action).ok_or_else(|| {
            let text = format!(
                "{:?} is no action that a request for a key needs; kms:Encrypt is one.",
                asked.action
            );
            ExplainError::Invalid(text)
        })?;
        let account = match asked.account.as_str() {
            "" => None,
            id => Some(id.parse().map_err(|_| invalid_query(format!("{id:?} is no account id.")))?),
        };
        let bytes: usize = asked.context.iter().map(|pair| pair.key.len() + pair.value.len()).sum();
        if asked.context.len() > MAX_CONTEXT_VALUES || bytes > MAX_CONTEXT_BYTES {
            return Err(invalid_query(format!(
                "The context may have at most {MAX_CONTEXT_VALUES} values and {MAX_CONTEXT_BYTES} bytes."
            )));
        }
        let mut encryption_context = BTreeMap::new();
        let mut given = Vec::<(String, Vec<String>)>::new();
        for proto::ConditionValue { key, value } in &asked.context {
            if let Some(pair) = strip_prefix_ignore_case(key, ENCRYPTION_CONTEXT_PREFIX) {
                if encryption_context.insert(pair.to_owned(), value.clone()).is_some() {
                    return Err(invalid_query(format!("{key} has one value only.")));
                }
                continue;
            }
            match given.iter_mut().find(|(known, _)| known.eq_ignore_ascii_case(key)) {
                Some((_, values)) => values.push(value.clone()),
                None => given.push((key.clone(), vec![value.clone()])),
            }
        }
        given.iter().try_for_each(|(key, values)| validate_condition(key, values))?;
        let simulation = Simulation { time: clock::now(), overrides: given };
        Ok(Self { action, key: &asked.key, account, simulation, encryption_context })
    }

    /// Returns the condition keys that the question gives.
    pub(super) fn given(&self) -> Given {
        let conditions = self.simulation.overrides.clone();
        Given { conditions, encryption_context: self.encryption_context.clone() }
    }

    /// Resolves the key, and adds the condition values that a real request would have.
    pub(super) fn resolve_resource(
        &self,
        explainer: &Explainer<'_>,
        account: AccountId,
    ) -> Result<Resource<'_>, ExplainError> {
        let Explainer { view, region } = *explainer;
        let target = Target::key_or_alias(self.key, self.action.action)
            .with_condition_values(self.action.default_conditions.clone())
            .with_encryption_context(&self.encryption_context);
        let now = self.simulation.time.max(view.clock());
        let via_service = false;
        let resolver = Resolver { view, region, account, via_service, now };
        let resolved = resolver.resolve(target);
        let mut resource = resolved.map_err(|error| invalid_query(error_message(&error)))?;
        if let ResolvedTarget::NotFound(error) = &resource.resolved_target {
            return Err(ExplainError::NotFound(error_message(error)));
        }
        if !self.action.accepts_alias
            && let ResolvedTarget::Key(key) = &resource.resolved_target
        {
            let (region, account, id) = (region.name().clone(), key.account, key.id);
            resource.requested_name = RequestedName::Arn(KeyArn { region, account, id }.into());
        }
        (self.action.add_cross_resource_conditions)(std::slice::from_mut(&mut resource));
        Ok(resource)
    }
}

fn invalid_query(text: String) -> ExplainError {
    ExplainError::Invalid(text)
}

/// Returns the error message that a real request would get.
fn error_message(error: &Error) -> String {
    error.message().unwrap_or(error.code().as_str()).to_owned()
}

fn strip_prefix_ignore_case<'t>(text: &'t str, start: &str) -> Option<&'t str> {
    let (found, rest) = text.split_at_checked(start.len())?;
    (found.eq_ignore_ascii_case(start) && !rest.is_empty()).then_some(rest)
}

/// Rejects an unknown `kms:` or `aws:` condition key, and several values for a single-valued one.
fn validate_condition(key: &str, values: &[String]) -> Result<(), ExplainError> {
    let service = key.split_once(':').map_or("", |(service, _)| service);
    let ours = ["kms", "aws"].iter().any(|known| service.eq_ignore_ascii_case(known));
    match condition_key(key) {
        Some(known) if known.multi_valued || values.len() < 2 => Ok(()),
        Some(_) => Err(invalid_query(format!("{key} has one value only."))),
        None if ours || service.is_empty() => {
            Err(invalid_query(format!("{key:?} is no condition key; aws:SourceIp is one.")))
        }
        None => Ok(()),
    }
}
