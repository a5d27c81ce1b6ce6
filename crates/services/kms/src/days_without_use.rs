//! Brings `kms:TrailingDaysWithoutKeyUsage` up to date with the uses on other members.

use keystead_auth::authorise::Authoriser;
use keystead_auth::conditions::{ConditionInputs, RequestSource};
use keystead_auth::resolve::whole_days_between;

use crate::call::Call;

/// Asks the members only if a recent use would change the decision. Otherwise a member that hangs
/// would delay every DisableKey.
pub(crate) async fn update(call: &mut Call<'_>) {
    let Ok(key) = call.key(0).cloned() else { return };
    let known_days = call.resources[0].days_without_key_usage;
    if is_allowed_after(call, Some(0)) == is_allowed_after(call, known_days) {
        return;
    }
    let (last, gaps) = call.gather_last_use(&key).await;
    let mut days = last.map(|last| whole_days_between(last.at, call.now()));
    // The key may have been used until the end of a gap. That can deny, but never allow.
    if let Some(end) = gaps.end()
        && is_allowed_after(call, days)
    {
        days = Some(whole_days_between(end, call.now()));
    }
    call.resources[0].days_without_key_usage = days;
}

/// Whether the call would be allowed after so many days without a use.
fn is_allowed_after(call: &mut Call<'_>, days: Option<u64>) -> bool {
    let inputs = ConditionInputs {
        view: &call.view,
        region: call.region.name(),
        principal: Some(&call.caller.principal),
        session: call.caller.session.as_deref(),
        source: RequestSource::Request(call.request),
    };
    let authoriser = Authoriser::new(&call.caller.principal, inputs);
    let resource = &mut call.resources[0];
    let known_days = std::mem::replace(&mut resource.days_without_key_usage, days);
    let is_allowed = authoriser.allows(resource);
    resource.days_without_key_usage = known_days;
    is_allowed
}
