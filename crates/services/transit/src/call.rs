//! One request, and the calls of KMS that it makes.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use keystead_api::{Error, ErrorCode, messages};
use keystead_audit::{AuditTrail, Event};
use keystead_auth::authenticate::authenticate;
use keystead_auth::caller::Caller;
use keystead_auth::context::RequestContext;
use keystead_auth::pipeline::{self, Attempt, Failure, RequestHandler};
use keystead_auth::transit_input::TransitInput;
use keystead_crypto::public_key::SaltLength;
use keystead_kms::operations::Operation;
use keystead_kms::{Input, Kms};
use keystead_net::client_certificate::CertIdentity;
use keystead_region::region::RegionServer;
use keystead_region::throttle::Class;
use keystead_state_machine::proto::MountRecord;
use keystead_state_machine::{Key, View};
use keystead_telemetry::RequestTrace;
use keystead_types::{AliasArn, AliasName, UnixMillis};
use serde_json::{Map, Value};

use crate::fault::Fault;
use crate::mounts::{self, Mounts, alias_of};

/// The source of the audit records that are of no operation of KMS.
pub(crate) const EVENT_SOURCE: &str = "transit.keystead";
const BARRIER_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Copy)]
pub struct Services<'a> {
    pub kms: &'a Kms,
    pub region: &'a RegionServer,
    pub audit: &'a AuditTrail,
    pub mounts: &'a Mounts,
    /// The identity in the client certificate of the connection. Only a login uses it.
    pub certificate: Option<&'a CertIdentity>,
    /// Takes so many bytes more from the node's memory for requests.
    pub reserve: &'a (dyn Fn(usize) -> Result<(), Error> + Sync),
}

pub(crate) enum Output {
    /// A reply without a body.
    None,
    /// The status of a reply, and its member `data`.
    Data(u16, Value),
    /// The member `data` as JSON that must not be parsed, because that would round its numbers.
    DataText(String),
    /// Members that a reply has in `data`, and beside it for Vault's oldest clients.
    DataAlsoAtTop(Map<String, Value>),
    /// The member `auth` of a reply.
    Auth(Value),
}

impl From<Value> for Output {
    fn from(data: Value) -> Self {
        Self::Data(200, data)
    }
}

pub(crate) struct KeyName<'a> {
    pub name: &'a str,
    pub alias: AliasName,
    pub alias_arn: String,
}

/// What the encryption of a call depends on, besides its input.
#[derive(Default)]
pub(crate) struct Terms {
    /// See [`Call::invoke_or_refuse`].
    pub refusal: Option<Fault>,
    /// The version of the new ciphertext. `None` stands for the latest.
    pub version: Option<u32>,
}

pub(crate) struct Call<'a> {
    pub services: Services<'a>,
    context: &'a RequestContext,
    /// Each audit record needs ids of its own. The first has the id that the reply names.
    has_record: AtomicBool,
    /// What an operation adds to the warnings of the reply.
    pub warning: OnceLock<&'static str>,
}

impl<'a> Call<'a> {
    pub fn new(services: Services<'a>, context: &'a RequestContext) -> Self {
        Self { services, context, has_record: AtomicBool::new(false), warning: OnceLock::new() }
    }

    pub fn key_name<'n>(&self, mount: &str, name: &'n str) -> Result<KeyName<'n>, Fault> {
        let text = "unsupported path: a key's name has letters, digits and _, and inside also - and . \
                    With the name of the mount, it has at most 249 characters";
        let alias = alias_of(mount, name).ok_or_else(|| Fault::new(404, text))?;
        let (region, account) = (self.services.region.name().clone(), self.services.mounts.account);
        let alias_arn = AliasArn { region, account, name: alias.clone() }.to_string();
        Ok(KeyName { name, alias, alias_arn })
    }

    /// Returns a context with new ids.
    fn next_context(&self) -> Result<Box<RequestContext>, Error> {
        self.context.for_next_item(RequestTrace::start(None)).map(Box::new)
    }

    /// Returns a context that the caller can change, for a call that writes an audit record.
    pub fn context_for_record(&self) -> Result<Box<RequestContext>, Error> {
        let mut context = self.next_context()?;
        if !self.has_record.swap(true, Ordering::Relaxed) {
            context.request_id = self.context.request_id;
        }
        Ok(context)
    }

    pub fn context_with_refusal(
        &self,
        refusal: Option<Fault>,
    ) -> Result<Box<RequestContext>, Error> {
        let mut context = self.context_for_record()?;
        context.refusal = refusal.map(|fault| Box::new(fault.as_validation_error()));
        Ok(context)
    }

    pub fn context_with_terms(&self, terms: Terms) -> Result<Box<RequestContext>, Error> {
        let mut context = self.context_with_refusal(terms.refusal)?;
        context.transit_input = terms.version.map(TransitInput::EncryptionVersion).map(Box::new);
        Ok(context)
    }

    fn context_unless_first(&self) -> Result<Option<Box<RequestContext>>, Error> {
        self.has_record.swap(true, Ordering::Relaxed).then(|| self.next_context()).transpose()
    }

    pub async fn invoke<O: Operation>(
        &self,
        input: impl Into<Input<O::Input>>,
    ) -> Result<O::Output, Error> {
        self.invoke_or_refuse::<O>(input, None).await
    }

    /// With a `refusal`, only authorises the call, and then fails with it. A refusal that depends on
    /// [`Self::peek`] must take this way.
    pub async fn invoke_or_refuse<O: Operation>(
        &self,
        input: impl Into<Input<O::Input>>,
        refusal: Option<Fault>,
    ) -> Result<O::Output, Error> {
        self.invoke_on_terms::<O>(input, Terms { refusal, version: None }).await
    }

    pub async fn invoke_on_terms<O: Operation>(
        &self,
        input: impl Into<Input<O::Input>>,
        terms: Terms,
    ) -> Result<O::Output, Error> {
        let next = match terms {
            Terms { refusal: None, version: None } => self.context_unless_first()?,
            _ => Some(self.context_with_terms(terms)?),
        };
        let context = next.as_deref().unwrap_or(self.context);
        Box::pin(self.services.kms.invoke::<O>(context, input.into())).await.result
    }

    /// Calls an operation with an input for which AWS's message has no member.
    pub async fn invoke_with<O: Operation>(
        &self,
        input: O::Input,
        more: TransitInput,
    ) -> Result<O::Output, Error> {
        let mut context = self.context_for_record()?;
        context.transit_input = Some(Box::new(more));
        Box::pin(self.services.kms.invoke::<O>(&context, Input::from(input))).await.result
    }

    /// Calls an operation on a version of a key for signatures or MACs, or else on the latest.
    /// Also returns the version that it has used.
    pub async fn invoke_with_version<O: Operation>(
        &self,
        input: impl Into<Input<O::Input>>,
        (number, salt): (Option<u64>, SaltLength),
        refusal: Option<Fault>,
    ) -> Result<(O::Output, usize), Error> {
        let mut context = self.context_with_refusal(refusal)?;
        let version = TransitInput::Version { number, salt, used: AtomicUsize::new(0) };
        context.transit_input = Some(Box::new(version));
        let output = Box::pin(self.services.kms.invoke::<O>(&context, input.into())).await.result?;
        match context.transit_input.as_deref() {
            Some(TransitInput::Version { used, .. }) => Ok((output, used.load(Ordering::Relaxed))),
            _ => Err(messages::internal()),
        }
    }

    /// Returns the later of the node's clock and the replicated clock.
    pub fn now(&self, view: &View) -> UnixMillis {
        self.context.now(view)
    }

    /// Returns a View that has every acknowledged change.
    pub async fn latest_view(&self) -> Result<Arc<View>, Error> {
        self.services.region.barrier(Instant::now() + BARRIER_TIMEOUT).await
    }

    /// Returns a key without a check of the caller. It may choose the parameters of a call, and
    /// nothing of it may show before that call is authorised. `cloudtrail/account_view.rs` lists
    /// the operations with such parameters.
    pub async fn peek(&self, name: &KeyName<'_>) -> Result<Option<Arc<Key>>, Fault> {
        Ok(self.key_in(&*self.latest_view().await?, name).cloned())
    }

    pub fn key_in<'v>(&self, view: &'v View, name: &KeyName<'_>) -> Option<&'v Arc<Key>> {
        view.key(&view.alias(self.services.mounts.account, &name.alias)?.target)
    }

    /// Whether the setting names the mount, or a client has declared it for transit.
    pub async fn is_mount(&self, name: &str) -> Result<bool, Error> {
        let mounts = self.services.mounts;
        let is_declared = |view: &View| {
            view.mount(mounts.account, name).is_some_and(|mount| mount.kv_key.is_none())
        };
        // A mount has no keys when it is removed, so an outdated View leads to none.
        Ok(mounts.is_configured(name)
            || is_declared(&self.services.region.view())
            || (!mounts::is_reserved(name) && is_declared(&*Box::pin(self.latest_view()).await?)))
    }

    /// Returns the KV mount with this name, if there is one.
    pub async fn kv_mount(&self, name: &str) -> Result<Option<MountRecord>, Error> {
        let view = self.latest_view().await?;
        Ok(view
            .mount(self.services.mounts.account, name)
            .filter(|mount| mount.kv_key.is_some())
            .cloned())
    }

    /// Authenticates the caller, and writes an audit record.
    pub async fn identify(&self) -> Result<Caller, Fault> {
        self.identify_for("LookupToken").await
    }

    /// Like [`Self::identify`], with another name for the record.
    pub async fn identify_for(&self, event_name: &'static str) -> Result<Caller, Fault> {
        Ok(self.record(event_name, None).await?)
    }

    /// Records a request that failed before any call. A stranger learns only that it is not known.
    pub async fn refuse(&self, fault: Fault) -> Fault {
        if self.has_record.load(Ordering::Relaxed) || fault.status >= 500 {
            return fault;
        }
        let error = fault.as_validation_error();
        match self.record("Unknown", Some(error)).await {
            Err(error) if error.code() != ErrorCode::ValidationException => error.into(),
            _ => fault,
        }
    }

    /// Records a login that failed before its call of STS. Its sender needs no token to see why.
    pub async fn refuse_login(&self, fault: Fault) -> Fault {
        if !self.has_record.load(Ordering::Relaxed) {
            let (Services { region, audit, .. }, context) = (self.services, self.context);
            let error = fault.as_validation_error();
            let event = context.audit_event(EVENT_SOURCE, "Login", region.name());
            Box::pin(pipeline::reject(audit, context, event, error)).await;
        }
        fault
    }

    async fn record(&self, name: &'static str, error: Option<Error>) -> Result<Caller, Error> {
        let (Services { region, audit, .. }, next) = (self.services, self.context_unless_first()?);
        let context = next.as_deref().unwrap_or(self.context);
        let event = context.audit_event(EVENT_SOURCE, name, region.name());
        let handler = Identification { region, context, error };
        Box::pin(pipeline::run(&handler, region, audit, context, event)).await.result
    }
}

struct Identification<'a> {
    region: &'a RegionServer,
    context: &'a RequestContext,
    error: Option<Error>,
}

impl RequestHandler for Identification<'_> {
    type Response = Caller;
    type Fault = Error;

    fn authenticate(&self, view: &View) -> Result<Option<Caller>, Error> {
        authenticate(self.context, self.region, view, "kms").map(Some)
    }

    async fn execute(&self, attempt: Attempt, _: &mut Event) -> Result<Caller, Failure> {
        let caller = attempt.caller.ok_or_else(messages::internal)?;
        self.region.throttle.charge_quota(caller.principal.account(), Class::Lists)?;
        self.error.clone().map_or(Ok(caller), |error| Err(error.into()))
    }
}
