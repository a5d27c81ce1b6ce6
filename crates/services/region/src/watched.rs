//! Lets the FIPS watch of a request follow its future from thread to thread.

use std::future::poll_fn;
use std::pin::Pin;

use keystead_crypto::fips::Watch;

/// Polls `work` under `watch`. It takes a pinned future, so that a large one is not copied.
pub fn watched<F: Future>(
    watch: Option<Watch>,
    mut work: Pin<&mut F>,
) -> impl Future<Output = F::Output> {
    poll_fn(move |context| match &watch {
        Some(watch) => watch.run(|| work.as_mut().poll(context)),
        None => work.as_mut().poll(context),
    })
}
