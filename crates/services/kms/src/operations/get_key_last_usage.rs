//! GetKeyLastUsage: returns when a key was last used, and by which operation.

use keystead_api::kms;
use keystead_policy::action;
use keystead_region::convert;
use keystead_region::last_use::LastKeyUse;

use super::{Call, Failure, Operation, Parameters, Plan, Rules, Target};

pub struct GetKeyLastUsage;

impl Operation for GetKeyLastUsage {
    type Input = kms::GetKeyLastUsageRequest;
    type Output = kms::GetKeyLastUsageResponse;

    const NAME: &'static str = "GetKeyLastUsage";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::ANY_STATE;

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        (Self, Plan::new([Target::key_id_or_arn(input.key_id(), action!("kms:GetKeyLastUsage"))]))
    }

    async fn execute(self, call: &Call<'_>, _: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let (last, gaps) = call.gather_last_use(key).await;
        // A new Region has no tracking start date until a node first reports key usage.
        let mut known_since = call.view.usage_tracked_since().unwrap_or(call.arrival_time());
        // Uses before the tracking start date are unknown, so it is how this API names a gap.
        if let Some(end) = gaps.end() {
            known_since = known_since.max(end.min(call.now()));
        }
        Ok(kms::GetKeyLastUsageResponse {
            key_id: Some(key.id.to_string()),
            // AWS returns an empty object for a key that was never used.
            key_last_usage: Some(last.as_ref().map(to_last_usage_data).unwrap_or_default()),
            tracking_start_date: Some(convert::to_timestamp(known_since.max(key.created))),
            key_creation_date: Some(convert::to_timestamp(key.created)),
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new().text("keyId", &input.key_id)
    }
}

fn to_last_usage_data(last: &LastKeyUse) -> kms::KeyLastUsageData {
    let operation = last
        .operation
        .and_then(|name| kms::KeyLastUsageTrackingOperation::from_text(name.as_str()));
    kms::KeyLastUsageData {
        operation: convert::enum_number(operation),
        timestamp: Some(convert::to_timestamp(last.at)),
        cloud_trail_event_id: last.event_id.map(|id| id.to_string()),
        kms_request_id: last.request_id.map(|id| id.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use keystead_types::CryptographicOperation;

    use super::*;
    use crate::registry::{OperationVisitor, visit_all_operations};

    #[derive(Default)]
    struct CryptographicOperations(Vec<&'static str>);

    impl OperationVisitor for CryptographicOperations {
        fn visit<O: Operation>(&mut self) {
            self.0.extend(O::RULES.required_usage.map(|_| O::NAME));
        }
    }

    #[test]
    fn all_cryptographic_operations_are_tracked_under_their_api_names() {
        let mut using = CryptographicOperations::default();
        visit_all_operations(&mut using);
        let mut counted: Vec<_> =
            CryptographicOperation::ALL.iter().map(|operation| operation.as_str()).collect();
        for name in &counted {
            let member = kms::KeyLastUsageTrackingOperation::from_text(name).unwrap();
            assert_eq!(member.as_text(), *name);
        }
        counted.sort_unstable();
        using.0.sort_unstable();
        assert_eq!(using.0, counted);
    }
}
