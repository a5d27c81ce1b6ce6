//! Finds the first of several servers that answers, without waiting long for a silent one.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;

/// How long an attempt runs before the next one starts beside it.
const HEAD_START: Duration = Duration::from_secs(1);

/// Starts the attempts `0..count` in order, and returns the first success with its number, or else
/// all failures in order. Attempts overlap, so they must change nothing. Each needs its own timeout.
pub async fn first_success<T, E, F>(
    count: usize,
    attempt: impl Fn(usize) -> F,
) -> Result<(usize, T), Vec<E>>
where
    F: Future<Output = Result<T, E>>,
{
    let (mut running, mut failures) = (FuturesUnordered::new(), Vec::<(usize, E)>::new());
    let mut waiting = 0..count;
    while failures.len() < count {
        if let Some(number) = waiting.next() {
            let started = attempt(number);
            running.push(async move { (number, started.await) });
        }
        match tokio::time::timeout(HEAD_START, running.next()).await {
            Ok(Some((number, Ok(found)))) => return Ok((number, found)),
            Ok(Some((number, Err(failure)))) => failures.push((number, failure)),
            Ok(None) | Err(_) => {}
        }
    }
    failures.sort_by_key(|(number, _)| *number);
    Err(failures.into_iter().map(|(_, failure)| failure).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each server takes some seconds, and then succeeds or fails.
    async fn ask(servers: &[(u64, bool)]) -> Result<(usize, ()), Vec<usize>> {
        let attempt = |number: usize| async move {
            let (seconds, succeeds) = servers[number];
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            if succeeds { Ok(()) } else { Err(number) }
        };
        first_success(servers.len(), attempt).await
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_server_is_overtaken_but_not_given_up() {
        assert_eq!(ask(&[(0, true), (0, true)]).await, Ok((0, ())));
        assert_eq!(ask(&[(9, true), (0, false), (0, true)]).await, Ok((2, ())));
        assert_eq!(ask(&[(9, true), (0, false)]).await, Ok((0, ())));
        assert_eq!(ask(&[(9, false), (0, false)]).await, Err(vec![0, 1]));
    }
}
