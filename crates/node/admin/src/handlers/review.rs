//! The handlers for reviews of access, reports and the audit trail.

use keystead_admin_api::proto;
use keystead_auth::json_service::describe_error;
use keystead_types::json_operation::Declaration;
use tonic::{Request, Response, Status};

use crate::service::AdminService;
use crate::{audit_gaps, audited, production, widened_access};

impl AdminService {
    pub(crate) async fn explain(
        &self,
        request: Request<proto::ExplainRequest>,
    ) -> Result<Response<proto::ExplainResponse>, Status> {
        let input = request.get_ref();
        let (principal, asked) =
            (input.principal.clone(), input.supposition.clone().unwrap_or_default());
        let call = self
            .call(&request, &input.region)
            .with("principal", &principal)
            .with("action", &asked.action)
            .with("keyId", &asked.key);
        call.read(
            self.with_explainer(&input.region, move |explainer| {
                explainer.explain(&principal, &asked)
            }),
        )
        .await
    }

    pub(crate) async fn who_can(
        &self,
        request: Request<proto::WhoCanRequest>,
    ) -> Result<Response<proto::WhoCanResponse>, Status> {
        let input = request.get_ref();
        let asked = input.supposition.clone().unwrap_or_default();
        let call = self
            .call(&request, &input.region)
            .with("action", &asked.action)
            .with("keyId", &asked.key);
        call.read(self.with_explainer(&input.region, move |explainer| explainer.who_can(&asked)))
            .await
    }

    pub(crate) async fn erasure_status(
        &self,
        request: Request<proto::ErasureStatusRequest>,
    ) -> Result<Response<proto::ErasureStatusResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region).with("keyId", &input.key);
        call.read(async {
            let served = self.served_region(&input.region)?.clone();
            let key = input.key.clone();
            self.with_explainer(&input.region, move |explainer| {
                explainer.erasure_status(&key, &served.maintenance)
            })
            .await
        })
        .await
    }

    pub(crate) async fn report(
        &self,
        request: Request<proto::ReportRequest>,
    ) -> Result<Response<proto::ReportResponse>, Status> {
        let proto::ReportRequest { ref region, older_than_ms, fips } = *request.get_ref();
        let call = self.call(&request, region);
        call.read(async {
            let report = self.with_explainer(region, move |explainer| {
                let fips = explainer.fips_report(fips);
                Ok(proto::ReportResponse { fips, ..explainer.report(older_than_ms) })
            });
            let mut report = report.await?;
            report.expiring.extend(self.readiness.certificates.expiring());
            let view = self.region(region)?.view();
            let transit = self.readiness.transit.as_ref();
            report.widened_access = Some(widened_access::report(&view, transit));
            let (production, health) = tokio::join!(
                production::report(self.served_region(region)?, &self.readiness),
                keystead_server::health::of_responsive_members(&self.readiness),
            );
            Ok(proto::ReportResponse { production: production?, health: health.encode(), ..report })
        })
        .await
    }

    pub(crate) async fn review(
        &self,
        request: Request<proto::ReviewRequest>,
    ) -> Result<Response<proto::ReviewResponse>, Status> {
        let input = request.get_ref();
        let name = Declaration::find(keystead_review_api::OPERATIONS, &input.operation)
            .map_or("Unknown", |known| known.name);
        let call = self.call(&request, &input.region).named(name).with("account", &input.account);
        let call = call.with("request", String::from_utf8_lossy(&input.json));
        call.read(self.answer_review(name, input)).await
    }

    pub(crate) async fn acknowledge_audit_gap(
        &self,
        request: Request<proto::AcknowledgeAuditGapRequest>,
    ) -> Result<Response<proto::AcknowledgeAuditGapResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        let call = call.with("gapId", &input.gap_id).with("reason", &input.reason);
        let operator = call.operator()?;
        call.change(async {
            audit_gaps::acknowledge(self.served_region(&input.region)?, &operator, input).await
        })
        .await
    }

    pub(crate) async fn audit(
        &self,
        request: Request<proto::AuditRequest>,
    ) -> Result<Response<proto::AuditResponse>, Status> {
        let input = request.get_ref();
        let asked = serde_json::from_slice::<keystead_audit_api::Request>(&input.json);
        let name = asked.as_ref().map_or("Unknown", keystead_audit_api::Request::event_name);
        let call = self.call(&request, &input.region).named(name);
        let call = call.with("request", String::from_utf8_lossy(&input.json));
        let is_handover = matches!(asked, Ok(keystead_audit_api::Request::HandOver { .. }));
        let answering = async {
            let asked = asked.map_err(|error| Status::invalid_argument(describe_error(&error)))?;
            let answer = self.served_region(&input.region)?.cloudtrail.execute(asked, None).await;
            Ok(proto::AuditResponse { json: answer.map_err(Status::failed_precondition)? })
        };
        if is_handover {
            return audited::finish(call.begin(false).await?, answering.await)
                .await
                .map(Response::new);
        }
        call.read(answering).await
    }
}
