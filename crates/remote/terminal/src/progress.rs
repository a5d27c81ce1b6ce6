//! Shows a person at a terminal that a command is still working.

use std::pin::pin;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use tokio::time::timeout;

/// Work that ends sooner shows nothing.
const QUIET_TIME: Duration = Duration::from_secs(1);
const REDRAW_INTERVAL: Duration = Duration::from_millis(125);

/// Awaits `work`, and meanwhile shows `activity` and the elapsed time on standard error, if that is a
/// terminal. The work must not ask a question.
pub async fn during<T>(activity: &str, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    if let Ok(result) = timeout(QUIET_TIME, &mut work).await {
        return result;
    }
    let style = ProgressStyle::with_template("{spinner} {wide_msg}");
    let spinner = ProgressBar::new_spinner()
        .with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()))
        .with_elapsed(QUIET_TIME)
        .with_finish(ProgressFinish::AndClear);
    loop {
        spinner.set_message(format!("{activity}: {} s", spinner.elapsed().as_secs()));
        spinner.tick();
        if let Ok(result) = timeout(REDRAW_INTERVAL, &mut work).await {
            return result;
        }
    }
}
