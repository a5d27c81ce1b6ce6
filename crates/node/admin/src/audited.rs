//! Runs an admin call, and records it with its parameters and its result.

use std::pin::pin;

use keystead_audit::{AsText, NotRecorded, Operator, Parameters};
use keystead_crypto::fips::Watch;
use keystead_region::change_record::ChangeRecord;
use keystead_region::clock;
use keystead_region::operator_call::OperatorCall;
use keystead_region::watched::watched;
use keystead_types::AccountId;
use serde_json::json;
use tonic::transport::server::UdsConnectInfo;
use tonic::{Request, Response, Status};

use crate::access::{Declaration, Role, only_reads};
use crate::service::AdminService;

/// A parameter of an operator is cut to this size.
const MAX_TEXT_BYTES: usize = 512;

/// An admin call that has not begun yet.
pub(crate) struct Call<'a> {
    service: &'a AdminService,
    operator: Option<Operator>,
    is_reader: bool,
    name: &'static str,
    region: String,
    parameters: Parameters,
}

impl AdminService {
    /// Every handler calls this first. An empty `region` stands for the only one.
    pub(crate) fn call<T>(&self, request: &Request<T>, region: &str) -> Call<'_> {
        Call {
            service: self,
            operator: identify_operator(request),
            is_reader: request.extensions().get() == Some(&Role::Reader),
            name: request.extensions().get().unwrap_or(&Declaration::UNKNOWN).method,
            region: region.to_owned(),
            parameters: Parameters::new(),
        }
    }

    /// For a step of a call that has a record of its own, and for a call that no handler gets.
    pub(crate) fn call_of(
        &self,
        operator: &Operator,
        name: &'static str,
        region: &str,
    ) -> Call<'_> {
        Call { operator: Some(operator.clone()), name, ..self.call(&Request::new(()), region) }
    }
}

impl<'a> Call<'a> {
    /// Gives the audit record another name than that of the method.
    pub(crate) fn named(self, name: &'static str) -> Self {
        Self { name, ..self }
    }

    /// Adds a parameter, unless it is empty. It must not be a secret.
    pub(crate) fn with(mut self, name: &'static str, value: impl ToString) -> Self {
        let value = value.to_string();
        self.parameters =
            self.parameters.text_if_any(name, &value[..value.floor_char_boundary(MAX_TEXT_BYTES)]);
        self
    }

    /// Replaces all parameters.
    pub(crate) fn with_parameters(self, parameters: Parameters) -> Self {
        Self { parameters, ..self }
    }

    pub(crate) fn with_lines(mut self, name: &'static str, lines: &[String]) -> Self {
        self.parameters = self.parameters.text_list(name, lines);
        self
    }

    pub(crate) fn with_flag(mut self, name: &'static str, value: bool) -> Self {
        self.parameters = self.parameters.flag(name, Some(value));
        self
    }

    pub(crate) fn operator(&self) -> Result<Operator, Status> {
        self.operator.clone().ok_or_else(|| Status::unauthenticated("The caller has no name."))
    }

    pub(crate) fn service_and_region(&self) -> (&'a AdminService, String) {
        (self.service, self.region.clone())
    }

    /// Records that the call was refused before it could change anything. Returns what to answer.
    pub(crate) async fn refuse(self, refusal: Status) -> Status {
        let recording = async { finish::<()>(self.open(true).await?, Err(refusal.clone())).await };
        recording.await.err().unwrap_or(refusal)
    }

    pub(crate) async fn begin(self, is_read_only: bool) -> Result<OperatorCall, Status> {
        if self.is_reader && !is_read_only {
            return Err(self.refuse(only_reads()).await);
        }
        self.open(is_read_only).await
    }

    async fn open(self, is_read_only: bool) -> Result<OperatorCall, Status> {
        let mut event = self.operator()?.admin_call_event(self.name, clock::now());
        (event.read_only, event.request_parameters) = (Some(is_read_only), Some(self.parameters));
        event.fips_watch = Some(Watch::default());
        let served = self.service.served_region(&self.region).ok();
        let trail = served.map_or(&self.service.audit, |served| &served.audit).clone();
        let begun =
            OperatorCall::begin(trail, served.map(|served| served.server.clone()), event).await;
        begun.map_err(|error| not_recorded(self.name, &error))
    }

    pub(crate) async fn read<T>(
        self,
        work: impl Future<Output = Result<T, Status>>,
    ) -> Result<Response<T>, Status> {
        let call = self.begin(true).await?;
        let watch = call.record.event().fips_watch.clone();
        finish(call, watched(watch, pin!(work)).await).await.map(Response::new)
    }

    /// Runs a call whose commands, if it proposes any, carry its record.
    pub(crate) async fn change<T>(
        self,
        work: impl Future<Output = Result<T, Status>>,
    ) -> Result<Response<T>, Status> {
        let call = self.begin(false).await?;
        let watch = call.record.event().fips_watch.clone();
        let result = watched(watch, pin!(call.record.scope(work))).await;
        finish(call, result).await.map(Response::new)
    }

    /// Begins a change that no command makes, and records that it has begun.
    pub(crate) async fn announce(self) -> Result<OperatorCall, Status> {
        let name = self.name;
        let call = self.begin(false).await?;
        call.record_start().await.map_err(|error| not_recorded(name, &error))?;
        Ok(call)
    }
}

/// Records the result of a call and returns it.
pub(crate) async fn finish<T>(call: OperatorCall, result: Result<T, Status>) -> Result<T, Status> {
    let name = call.record.event().event_name;
    let error =
        result.as_ref().err().map(|status| (format!("{:?}", status.code()), status.message()));
    call.finish(error).await.map_err(|error| not_recorded(name, &error))?;
    result
}

/// Puts the record of the current call into the trail of an account, too.
pub(crate) fn concerns_account(account: AccountId) {
    ChangeRecord::describe_current(|event| event.recipient_account_id = Some(AsText(account)));
}

/// Sets the `responseElements` of the current call. A command that it proposes later carries them.
pub(crate) fn describe_result(elements: Parameters) {
    ChangeRecord::describe_current(|event| event.set_response(elements));
}

/// Names the seal whose secrets were entered for the current call, and the request that they approve.
pub(crate) fn describe_secrets(seal: &str, share_numbers: &[u32], request: Option<&str>) {
    let mut secrets = json!({ "id": seal });
    if !share_numbers.is_empty() {
        secrets["shares"] = share_numbers.into();
    }
    if let Some(request) = request {
        secrets["request"] = request.into();
    }
    ChangeRecord::describe_current(|event| {
        event.additional_data_mut().keystead_seal = Some(secrets.into());
    });
}

fn not_recorded(operation: &str, error: &NotRecorded) -> Status {
    tracing::error!(%error, operation, "an admin call could not be audited");
    Status::internal("The call was not answered: the audit trail cannot be written.")
}

/// Returns the operator that the TLS listener authenticated, or else the Unix socket's client.
fn identify_operator<T>(request: &Request<T>) -> Option<Operator> {
    if let Some(remote) = request.extensions().get::<Operator>() {
        return Some(remote.clone());
    }
    let peer = request.extensions().get::<UdsConnectInfo>()?.peer_cred?;
    Some(Operator::Local { uid: peer.uid(), pid: peer.pid() })
}
