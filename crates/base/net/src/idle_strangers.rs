//! Finds connections that are idle, and on which no request was authenticated.

use std::sync::Arc;
use std::time::Duration;

use crate::read_timeout::RequestCounts;
use crate::slots::Slot;

/// The idle timeout of HTTP/1.1 connections. It exceeds the idle timeout of load balancers, so that
/// they do not send a request on a connection that this node is closing.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Returns a future that resolves when a stranger has been idle for `IDLE_TIMEOUT`, or for up to twice
/// as long. HTTP/2 has no idle timeout of its own. Each request holds a clone of the token until its
/// response has ended.
pub(crate) fn stranger_deadline(
    slot: Arc<Slot>,
    requests: Arc<RequestCounts>,
) -> (impl Future<Output = ()>, Arc<()>) {
    let token = Arc::new(());
    let holders = Arc::downgrade(&token);
    let overdue = async move {
        while !slot.is_known() {
            let before = requests.started();
            tokio::time::sleep(IDLE_TIMEOUT).await;
            if !slot.is_known() && requests.started() == before && holders.strong_count() <= 1 {
                return;
            }
        }
        std::future::pending().await
    };
    (overdue, token)
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use tokio::time::timeout;

    use super::*;
    use crate::slots::Slots;

    #[tokio::test(start_paused = true)]
    async fn only_idle_strangers_are_overdue() {
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        for (is_known, has_stream) in [(false, false), (false, true), (true, false)] {
            let slot = Arc::new(Slots::new(address, 1, 1).take(address.ip()));
            let (overdue, token) = stranger_deadline(slot.clone(), Arc::default());
            let _stream = has_stream.then(|| token.clone());
            if is_known {
                slot.mark_known();
            }
            let is_closed = timeout(IDLE_TIMEOUT * 3, overdue).await.is_ok();
            assert_eq!(is_closed, !is_known && !has_stream);
        }
    }
}
