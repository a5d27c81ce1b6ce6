//! One request's access to the stored keys of one KMS key.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use keystead_api::{Error, ErrorCode, messages};
use keystead_audit::{AuditTrail, Event, Parameters};
use keystead_auth::authorise::Authoriser;
use keystead_auth::caller::Caller;
use keystead_auth::conditions::{ConditionInputs, RequestSource};
use keystead_auth::context::RequestContext;
use keystead_auth::pipeline::ServiceError;
use keystead_auth::planned_request::{Plan, Planned, PlannedRequest};
use keystead_auth::resolve::{Resolver, Target};
use keystead_kms::Kms;
use keystead_policy::Action;
use keystead_region::region::RegionServer;
use keystead_region::throttle::Class;
use keystead_review_api::stored_keys::CHANGE_SERVICE;
use keystead_state_machine::proto::{ChangeStoredKeys, StoredKeyRecord, StoredKeyUpdate};
use keystead_state_machine::{Key, View};
use keystead_telemetry::RequestTrace;
use keystead_types::{AccountId, KeyArn, KeyId, KeyState, UnixMillis};

use crate::action;

/// The source of the audit records that are of no operation of KMS.
pub const EVENT_SOURCE: &str = CHANGE_SERVICE.event_source;
/// The encryption context of a stored key has its id under this name, and nothing else.
pub const CONTEXT_KEY: &str = keystead_policy::condition_keys::STORED_KEY_CONTEXT;
/// The average size of a stored key that the quota allows.
const QUOTA_BYTES_PER_KEY: usize = 1024;
/// An audit record has at most this much of an id. No stored key has a longer one.
const MAX_RECORDED_BYTES: usize = keystead_state_machine::limits::STORED_KEY_ID_BYTES;

/// Finds a change on a View, and the result that the client gets once it is made.
pub type PlanOfChange<'a, T, F> = &'a (dyn Fn(&View) -> Result<(ChangeStoredKeys, T), F> + Sync);

#[derive(Clone, Copy)]
pub struct Services<'a> {
    pub kms: &'a Kms,
    pub region: &'a RegionServer,
    pub audit: &'a AuditTrail,
}

/// A part of a request that is authorised, and gets an audit record.
#[derive(Clone, Copy)]
pub struct Step<'a> {
    pub event_name: &'static str,
    pub action: Action,
    /// The stored key that it concerns, or empty.
    pub id: &'a str,
}

/// All futures of a scope must be polled to their end, like that of `Kms::invoke`.
pub struct Scope<'a> {
    pub(crate) services: Services<'a>,
    context: &'a RequestContext,
    pub key: KeyId,
    pub(crate) key_arn: String,
    accepts_any_state: bool,
    has_record: AtomicBool,
    has_record_of_failure: AtomicBool,
}

impl<'a> Scope<'a> {
    /// Every step fails unless the KMS key is enabled.
    pub fn new(
        services: Services<'a>,
        context: &'a RequestContext,
        (account, key): (AccountId, KeyId),
    ) -> Self {
        let key_arn =
            KeyArn { region: services.region.name().clone(), account, id: key }.to_string();
        Self {
            services,
            context,
            key,
            key_arn,
            accepts_any_state: false,
            has_record: false.into(),
            has_record_of_failure: false.into(),
        }
    }

    /// Lets the steps that use no key material work whatever the state of the KMS key is.
    #[must_use]
    pub fn in_any_state(self) -> Self {
        Self { accepts_any_state: true, ..self }
    }

    /// Returns the later of the node's clock and the replicated clock.
    pub fn now(&self) -> UnixMillis {
        self.context.now(&self.services.region.view())
    }

    /// Returns the node's own View, without a check of the caller. It may lack the latest changes.
    pub fn own_view(&self) -> Arc<View> {
        self.services.region.view()
    }

    /// Authorises a step, and answers it from a View that has every acknowledged change.
    pub async fn read<T: Send, F: ServiceError>(
        &self,
        step: Step<'_>,
        answer: &(dyn Fn(&Arc<View>) -> Result<T, F> + Sync),
    ) -> Result<T, F> {
        self.read_in(&*self.next_context()?, step, answer).await
    }

    pub(crate) async fn read_in<T: Send, F: ServiceError>(
        &self,
        context: &RequestContext,
        step: Step<'_>,
        answer: &(dyn Fn(&Arc<View>) -> Result<T, F> + Sync),
    ) -> Result<T, F> {
        let plan: Plan<'_, T, F> = &|caller, view, event| {
            self.authorise(context, step, (caller, view), event)?;
            Ok((None, answer(view)?))
        };
        self.note(self.request(context, step.event_name, true).run(plan).await)
    }

    /// Authorises a step, and makes the change that `plan` finds on a View. `plan` runs again if that
    /// View was outdated. The result waits until a strict archive has the new stored keys.
    pub async fn change<T: Send, F: ServiceError>(
        &self,
        step: Step<'_>,
        plan: PlanOfChange<'_, T, F>,
    ) -> Result<T, F> {
        self.change_relying_on(step, None, plan).await
    }

    /// Like [`Self::change`]. The plan may also update the stored key `relied_on`, but only so that it
    /// stays as it is. That needs no permission, and makes the change stale if that key has changed.
    pub async fn change_relying_on<T: Send, F: ServiceError>(
        &self,
        step: Step<'_>,
        relied_on: Option<&str>,
        plan: PlanOfChange<'_, T, F>,
    ) -> Result<T, F> {
        let context = self.next_context()?;
        let plan: Plan<'_, T, F> = &|caller, view, event| {
            self.authorise(&context, step, (caller, view), event)?;
            let (change, result) = plan(view)?;
            self.check_quota(view, &change)?;
            // A change that concerns further stored keys needs the permissions for each.
            let added = change.added.iter().map(|one| (action::CREATE, &one.id));
            let has_own_action = [action::HIDE, action::DESTROY].contains(&step.action);
            let update = if has_own_action { step.action } else { action::UPDATE };
            let updated = change.updated.iter().map(|one| (update, &one.id));
            let updated = updated.filter(|(_, id)| Some(id.as_str()) != relied_on);
            let others = Vec::from_iter(added.chain(updated).filter(|(_, id)| *id != step.id));
            for (action, id) in &others {
                self.check(&context, Step { action: *action, id, ..step }, (caller, view), event)?;
            }
            let others = Vec::from_iter(others.into_iter().map(|(_, id)| id.clone()));
            event.set_response(Parameters::new().text_list("otherStoredKeyIds", &others));
            let is_empty = change.added.is_empty() && change.updated.is_empty();
            let change = ChangeStoredKeys { key: Some(self.key.into()), ..change };
            Ok(((!is_empty).then(|| change.into()), result))
        };
        self.note(self.request(&context, step.event_name, false).run(plan).await)
    }

    /// Every member keeps all stored keys in memory, so one client must not add them without end.
    fn check_quota(&self, view: &View, change: &ChangeStoredKeys) -> Result<(), Error> {
        let most = self.services.region.settings.quotas.stored_keys_per_key as u64;
        let (stored, added) = (view.stored_keys(), change.added.len() as u64);
        let amount = stored.amount_of(self.key);
        // A client whose quota is used up can still revoke and destroy its keys.
        let grows_large = |update: &StoredKeyUpdate| {
            let old = stored.get(self.key, &update.id).map_or(0, |old| old.details.len());
            !update.is_destroyed && update.details.len() > old.max(QUOTA_BYTES_PER_KEY)
        };
        let is_full = amount.bytes >= most * QUOTA_BYTES_PER_KEY as u64;
        if (added > 0 && (is_full || amount.count + added > most))
            || (is_full && change.updated.iter().any(grows_large))
        {
            let text = format!(
                "The KMS key has room for {most} stored keys, with {most} KiB in all. An operator \
                 can raise quotas.stored_keys_per_key. Destroyed keys count for 30 days."
            );
            return Err(Error::new(ErrorCode::LimitExceededException, text));
        }
        Ok(())
    }

    /// Gives a request that has failed outside its steps an audit record, and returns its error.
    pub async fn record_failure<F: ServiceError + Clone>(&self, name: &'static str, fault: F) -> F {
        if self.has_record_of_failure.load(Ordering::Relaxed) {
            return fault;
        }
        let Ok(context) = self.next_context() else { return fault };
        let plan: Plan<'_, (), F> = &|_, view, event| {
            view.key(&self.key)
                .iter()
                .for_each(|key| event.add_key(self.services.region.key_arn(key)));
            Err::<Planned<()>, F>(fault.clone())
        };
        let recorded = self.request(&context, name, true).run(plan).await;
        recorded.err().unwrap_or(fault)
    }

    /// Waits until a strict archive has these stored keys. Until then, no client may learn of them.
    pub async fn wait_for_archive<'r>(
        &self,
        records: impl IntoIterator<Item = &'r Arc<StoredKeyRecord>>,
    ) -> Result<(), Error> {
        let index = records.into_iter().map(|record| record.unarchived_index).max().unwrap_or(0);
        if index == 0 {
            return Ok(());
        }
        self.services.region.wait_for_archive(index).await.map_err(|_| {
            let text = "A stored key is not in the archive yet. An operator finds the cause with \
                        `keystead backup status`.";
            Error::new(ErrorCode::DependencyTimeoutException, text)
        })
    }

    /// Takes the result of a step that has got its audit record.
    pub(crate) fn note<T, F>(&self, result: Result<T, F>) -> Result<T, F> {
        self.has_record_of_failure.store(result.is_err(), Ordering::Relaxed);
        result
    }

    /// Each audit record needs ids of its own. The first has the id of the request.
    pub(crate) fn next_context(&self) -> Result<Box<RequestContext>, Error> {
        let mut context = Box::new(self.context.for_next_item(RequestTrace::start(None))?);
        if !self.has_record.swap(true, Ordering::Relaxed) {
            context.request_id = self.context.request_id;
        }
        Ok(context)
    }

    fn request<'r>(
        &'r self,
        context: &'r RequestContext,
        name: &'static str,
        is_read_only: bool,
    ) -> PlannedRequest<'r> {
        let Services { region, audit, .. } = self.services;
        let quota = if is_read_only { Class::Describe } else { Class::Keys };
        PlannedRequest {
            region,
            audit,
            context,
            signing_name: CHANGE_SERVICE.signing_name,
            source: EVENT_SOURCE,
            name,
            quota,
            is_read_only,
        }
    }

    fn authorise(
        &self,
        context: &RequestContext,
        step: Step<'_>,
        (caller, view): (&Caller, &View),
        event: &mut Event,
    ) -> Result<(), Error> {
        let id = &step.id[..step.id.floor_char_boundary(MAX_RECORDED_BYTES)];
        let parameters = Parameters::new().text_if_any("keyId", &self.key_arn);
        event.set_parameters(parameters.text_if_any("storedKeyId", id));
        event.resources = Some(Vec::new());
        view.key(&self.key).iter().for_each(|key| event.add_key(self.services.region.key_arn(key)));
        let key = self.check(context, step, (caller, view), event)?;
        event.is_authorised = true;
        let arn = self.services.region.key_arn(&key);
        match key.state {
            _ if self.accepts_any_state => Ok(()),
            KeyState::Enabled => Ok(()),
            KeyState::Disabled => Err(messages::key_disabled(&arn)),
            KeyState::PendingDeletion => Err(messages::pending_deletion(&arn)),
            KeyState::PendingImport => Err(messages::pending_import(&arn)),
            _ => Err(messages::key_unavailable(&arn)),
        }
    }

    /// Returns the KMS key, if the caller may take this step on it.
    fn check(
        &self,
        context: &RequestContext,
        step: Step<'_>,
        (caller, view): (&Caller, &View),
        event: &mut Event,
    ) -> Result<Arc<Key>, Error> {
        let (region, principal) = (self.services.region, &caller.principal);
        let (account, now) = (principal.account(), context.now(view));
        let encryption_context = encryption_context(step.id);
        let target = Target::key_id_or_arn(&self.key_arn, step.action)
            .with_encryption_context(&encryption_context);
        let resolver = Resolver { view, region, account, via_service: false, now };
        let mut resources = [resolver.resolve(target)?];
        let inputs = ConditionInputs {
            view,
            region: region.name(),
            principal: Some(principal),
            session: caller.session.as_deref(),
            source: RequestSource::Request(context),
        };
        Authoriser::new(principal, inputs).check(&mut resources, event)?;
        resources[0].key().cloned().ok_or_else(messages::internal)
    }
}

pub(crate) fn encryption_context(id: &str) -> BTreeMap<String, String> {
    BTreeMap::from_iter((!id.is_empty()).then(|| (CONTEXT_KEY.to_owned(), id.to_owned())))
}

/// Returns the update that leaves a stored key as it is.
pub fn update_of(record: &StoredKeyRecord) -> StoredKeyUpdate {
    StoredKeyUpdate {
        id: record.id.clone(),
        revision: record.revision,
        names: record.names.clone(),
        details: record.details.clone(),
        is_destroyed: record.is_destroyed(),
    }
}
