//! Sends a call to the next machine of the profile if one cannot serve it.

use std::time::{Duration, Instant};

use anyhow::{Error, Result, anyhow};
use http::Uri;
use keystead_net::staggered::first_success;
use parking_lot::Mutex;

use crate::machines;
use crate::route::Route;
use crate::transport::{error_code, may_be_done};

/// For this long after an answer, a machine gets calls without a trial connection.
const RECENT: Duration = Duration::from_secs(2);
/// The errors with which a node says that it cannot serve, in AWS JSON and in the Query protocol.
pub(crate) const OUTAGES: [&str; 5] = [
    "KMSInternalException",
    "ServiceUnavailableException",
    "InternalFailure",
    "ServiceFailure",
    "ServiceUnavailable",
];
/// An operation is taken for a change unless its name begins with one of these words.
const READING_VERBS: &str = "Assume Decrypt Derive Describe Encrypt Explain Generate Get \
    KeysteadSearch List Lookup Preview ReEncrypt Search Sign Verify";

/// The machine that has answered last, and when. A process has only one profile.
static LAST_ANSWER: Mutex<Option<(Uri, Instant)>> = Mutex::new(None);

pub(crate) fn last_answer() -> Option<(Uri, Instant)> {
    LAST_ANSWER.lock().clone()
}

/// Whether the profile has several machines, and none of them has answered just now.
pub(crate) fn is_choice_open() -> bool {
    last_answer().is_none_or(|(_, at)| at.elapsed() >= RECENT)
        && machines::endpoints().is_ok_and(|urls| urls.len() > 1)
}

/// Calls `endpoint`. If that comes from a profile's folder, the folder's machines stand in for it,
/// and otherwise those of the route. `target` is an `x-amz-target`, or an action of the Query protocol.
pub(crate) async fn call<T, F>(
    endpoint: &Uri,
    (is_from_profile, route): (bool, &Route),
    target: &str,
    call_at: impl Fn(Uri) -> F,
) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    let mut urls = if is_from_profile { machines::endpoints()? } else { route.machines.to_vec() };
    if urls.len() < 2 {
        return Box::pin(call_at(endpoint.clone())).await;
    }
    let mut is_first_alive = false;
    if let Some((last, at)) = last_answer() {
        urls.sort_by_key(|url| *url != last);
        is_first_alive = at.elapsed() < RECENT;
    }
    let mut failures = Vec::new();
    while !urls.is_empty() {
        let reached = match std::mem::take(&mut is_first_alive) {
            true => Ok((0, ())),
            false => first_success(urls.len(), |at| route.try_connection(urls[at].clone())).await,
        };
        let url = match reached {
            Ok((at, ())) => urls.remove(at),
            Err(unreachable) => {
                failures.extend(unreachable);
                break;
            }
        };
        match Box::pin(call_at(url.clone())).await {
            Err(error) if may_try_another(target, &error) => {
                failures.push(error.context(url.to_string()));
            }
            Err(error) if is_outage(&error) => return Err(error),
            answer => {
                *LAST_ANSWER.lock() = Some((url, Instant::now()));
                return answer;
            }
        }
    }
    Err(combine(failures, if is_from_profile { " of the profile" } else { "" }))
}

fn is_outage(error: &Error) -> bool {
    error_code(error).is_none_or(|code| OUTAGES.contains(&code))
}

fn may_try_another(target: &str, error: &Error) -> bool {
    let operation = target.rsplit('.').next().unwrap_or_default();
    let only_reads = READING_VERBS.split(' ').any(|verb| operation.starts_with(verb));
    is_outage(error) && (only_reads || !may_be_done(error))
}

/// Names all failures. The first stays the cause, so that callers can read its code.
fn combine(failures: Vec<Error>, whose: &str) -> Error {
    let mut failures = failures.into_iter();
    let first = failures.next().unwrap_or_else(|| anyhow!("it has none"));
    let others = Vec::from_iter(failures.map(|failure| format!("{failure:#}"))).join("; ");
    first.context(format!("no machine{whose} serves ({others})"))
}

#[cfg(test)]
mod tests {
    use keystead_types::ChangeOutcome::{Done, NotDone, Unknown};

    use super::*;
    use crate::transport::{NoAnswer, NoConnection, ServiceError};

    #[test]
    fn a_change_goes_to_another_machine_only_if_it_was_certainly_not_made() {
        let answer = |code: &str, outcome| {
            Error::new(ServiceError { code: code.into(), message: String::new(), outcome })
        };
        for (error, of_change, of_read) in [
            (Error::new(NoConnection("refused".into())), true, true),
            (Error::new(NoAnswer("reset".into())), false, true),
            (answer("ServiceUnavailableException", NotDone), true, true),
            (answer("KMSInternalException", NotDone), true, true),
            (answer("KMSInternalException", Unknown), false, true),
            (answer("KMSInternalException", Done), false, true),
            (answer("AccessDeniedException", NotDone), false, false),
        ] {
            for change in ["TrentService.CreateKey", "CreateAccessKey", "SomethingNew"] {
                assert_eq!(may_try_another(change, &error), of_change, "{change}: {error}");
            }
            assert_eq!(may_try_another("TrentService.ListKeys", &error), of_read, "{error}");
        }
    }
}
