//! ScheduleKeyDeletion: makes a key unusable at once, and deletes it after a waiting period.

use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_policy::{action, condition};
use keystead_region::convert;
use keystead_state_machine::proto;
use keystead_types::UnixMillis;

use super::{Call, Event, Failure, Operation, Outcome, Parameters, Plan, Rules, StateRule, Target};
use crate::propose;

pub struct ScheduleKeyDeletion;

const WINDOW_DAYS_RANGE: std::ops::RangeInclusive<i32> = 7..=30;

const DEFAULT_WINDOW_DAYS: i32 = 30;

/// The audit event gets a warning if the key was last used less than this long ago.
const RECENT_USE_MS: u64 = 30 * UnixMillis::DAY_MS;

impl Operation for ScheduleKeyDeletion {
    type Input = kms::ScheduleKeyDeletionRequest;
    type Output = kms::ScheduleKeyDeletionResponse;

    const NAME: &'static str = "ScheduleKeyDeletion";
    const READ_ONLY: bool = false;
    const RULES: Rules = Rules::new(StateRule::Deletable);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let days = window_days(input).to_string();
        let target = Target::key_id_or_arn(input.key_id(), action!("kms:ScheduleKeyDeletion"))
            .with_condition(condition!("kms:ScheduleKeyDeletionPendingWindowInDays"), days);
        (Self, Plan::new([target]))
    }

    fn check(&self, _: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        if WINDOW_DAYS_RANGE.contains(&window_days(input)) {
            return Ok(());
        }
        let text = "PendingWindowInDays must be between 7 and 30";
        Err(Error::new(ErrorCode::ValidationException, text))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let key = call.key(0)?;
        let window_days = u32::try_from(window_days(input)).map_err(|_| messages::internal())?;
        let command = proto::ScheduleKeyDeletion { key: Some(key.id.into()), window_days };
        let (_, gaps) = call.gather_last_use(key).await;
        let recent_gaps =
            gaps.after(UnixMillis(call.arrival_time().0.saturating_sub(RECENT_USE_MS)));
        // If `apply` sets a deletion date, that replaces the state in this response.
        let expected = Self::replay_response(call, input, &Outcome::Done(proto::Done {}));
        call.describe_change(|event| {
            Self::audit_response(call, &expected.unwrap_or_default(), event);
            if let Some(warning) = recent_gaps.audit_warning() {
                event.add_warning(&warning);
            }
        });
        let result = propose::submit(call, command).await?;
        Ok(Self::replay_response(call, input, &result).ok_or_else(messages::internal)?)
    }

    fn replay_response(
        call: &Call<'_>,
        input: &Self::Input,
        first: &Outcome,
    ) -> Option<Self::Output> {
        // A primary with replicas has no deletion date until all its replicas are deleted.
        let (date, state) = match first {
            Outcome::DeletionScheduled(scheduled) => {
                (Some(UnixMillis(scheduled.deletion_ms)), kms::KeyState::PendingDeletion)
            }
            Outcome::Done(_) => (None, kms::KeyState::PendingReplicaDeletion),
            _ => return None,
        };
        Some(kms::ScheduleKeyDeletionResponse {
            key_id: Some(call.key_arn(call.key(0).ok()?).to_string()),
            deletion_date: date.map(convert::to_timestamp),
            key_state: Some(state.into()),
            pending_window_in_days: Some(window_days(input)),
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("keyId", &input.key_id)
            .number("pendingWindowInDays", Some(window_days(input)))
    }

    fn audit_response(call: &Call<'_>, output: &Self::Output, event: &mut Event) {
        let elements = Parameters::new()
            .text("keyId", &output.key_id)
            .enum_name("keyState", output.key_state().as_text())
            .time("deletionDate", output.deletion_date)
            .number("pendingWindowInDays", output.pending_window_in_days);
        event.set_response(elements);
        if let Some(last) = call.last_target_key().and_then(|key| call.region.last_use(key))
            && last.at.plus(RECENT_USE_MS) > call.arrival_time()
        {
            let at = last.at;
            let by = last.operation.map(|name| format!(" by {name}")).unwrap_or_default();
            event.add_warning(&format!("The key was used in the last 30 days: at {at}{by}."));
        }
    }
}

fn window_days(input: &kms::ScheduleKeyDeletionRequest) -> i32 {
    input.pending_window_in_days.unwrap_or(DEFAULT_WINDOW_DAYS)
}
