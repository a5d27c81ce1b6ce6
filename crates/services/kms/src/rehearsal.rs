//! Runs the operations that set up a key on a copy of the state, to learn whether they would fail.
//!
//! They pass the checks of real requests and of the state machine, but never reach the log.

use std::sync::{Arc, OnceLock};

use keystead_api::{Error, ErrorCode, Wire};
use keystead_audit::KMS_SOURCE;
use keystead_auth::caller::Caller;
use keystead_auth::context::RequestContext;
use keystead_auth::pipeline::{Attempt, Failure};
use keystead_state_machine::View;
use serde_json::Value;

use crate::operations::Operation;
use crate::operations::create_alias::CreateAlias;
use crate::operations::create_key::CreateKey;
use crate::operations::disable_key::DisableKey;
use crate::operations::enable_key_rotation::EnableKeyRotation;
use crate::operations::schedule_key_deletion::ScheduleKeyDeletion;
use crate::operations::untag_resource::UntagResource;
use crate::request_steps;
use crate::service::Kms;

pub struct Rehearsal<'a> {
    pub kms: &'a Kms,
    pub request: &'a RequestContext,
    pub caller: Caller,
    /// The state after the calls so far.
    pub view: Arc<View>,
}

impl Rehearsal<'_> {
    /// Returns the id of the key, which exists only in this rehearsal.
    pub async fn create_key(&mut self, input: &Value) -> Result<String, Failure> {
        let input = decode::<CreateKey>(input)?;
        // CreateKey would create a key in the store.
        if input.custom_key_store_id.is_some() {
            return Err(unsupported("A key in a custom key store"));
        }
        let output = Box::pin(self.run::<CreateKey>(&input)).await?;
        Ok(output.key_metadata.and_then(|metadata| metadata.key_id).unwrap_or_default())
    }

    /// Takes only operations that change nothing but the state.
    pub async fn change_key(&mut self, operation: &str, input: &Value) -> Result<(), Failure> {
        match operation {
            CreateAlias::NAME => self.change::<CreateAlias>(input).await,
            DisableKey::NAME => self.change::<DisableKey>(input).await,
            EnableKeyRotation::NAME => self.change::<EnableKeyRotation>(input).await,
            ScheduleKeyDeletion::NAME => self.change::<ScheduleKeyDeletion>(input).await,
            UntagResource::NAME => self.change::<UntagResource>(input).await,
            _ => Err(unsupported("This operation")),
        }
    }

    async fn change<O: Operation>(&mut self, input: &Value) -> Result<(), Failure> {
        let input = decode::<O>(input)?;
        Box::pin(self.run::<O>(&input)).await.map(drop)
    }

    async fn run<O: Operation>(&mut self, input: &O::Input) -> Result<O::Output, Failure> {
        let (changed, mut attestation) = (OnceLock::new(), None);
        // The whole rehearsal has one audit record, and is charged to a quota once.
        let mut event = self.request.audit_event(KMS_SOURCE, O::NAME, self.kms.region.name());
        let attempt =
            Attempt { view: self.view.clone(), caller: Some(self.caller.clone()), is_first: false };
        let (mut call, _) = request_steps::begin_call(self.kms, self.request, O::NAME, attempt)?;
        call.rehearsed = Some(&changed);
        let (operation, plan) = O::prepare(input);
        request_steps::check_via_service(&call, &O::RULES)?;
        let _admitted = request_steps::authorise(
            &mut call,
            &O::RULES,
            plan,
            true,
            &mut attestation,
            &mut event,
        )
        .await?;
        operation.check(&call, input)?;
        request_steps::check_keys(&call, &O::RULES).await?;
        operation.check_key_supports(&call, input)?;
        request_steps::check_fips(&call, operation.fips_service(&call), true, &mut event)?;
        let output = operation.execute(&call, input).await?;
        self.view = changed.get().unwrap_or(&call.view).clone();
        Ok(output)
    }
}

fn decode<O: Operation>(input: &Value) -> Result<O::Input, Error> {
    keystead_api::decode(Wire::AwsJson, input.to_string().as_bytes())
}

fn unsupported(what: &str) -> Failure {
    Error::new(ErrorCode::UnsupportedOperationException, format!("{what} cannot be rehearsed."))
        .into()
}
