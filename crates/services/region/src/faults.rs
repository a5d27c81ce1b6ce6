//! Fault injection: delays and errors that test suites request. Only development nodes support it.

use std::num::NonZeroU32;
use std::time::Duration;

use keystead_api::{Error, ErrorCode, messages};
use parking_lot::{Mutex, MutexGuard};

/// A delay or an error that is injected before a request is executed.
#[derive(Debug, Clone, Copy)]
pub struct Fault {
    /// `None` for all operations.
    pub operation: Option<&'static str>,
    pub delay: Duration,
    pub error: Option<ErrorCode>,
    /// The number of requests still to be affected; `None` for no limit.
    pub remaining_requests: Option<NonZeroU32>,
}

/// The active faults, oldest first.
#[derive(Debug, Default)]
pub struct Faults(Mutex<Vec<Fault>>);

impl Faults {
    pub fn lock(&self) -> MutexGuard<'_, Vec<Fault>> {
        self.0.lock()
    }

    /// Delays or fails a request according to the oldest fault that matches `operation`.
    pub async fn inject(&self, operation: &str) -> Result<(), Error> {
        let Some(fault) = self.take_matching(operation) else { return Ok(()) };
        tokio::time::sleep(fault.delay).await;
        match fault.error {
            None => Ok(()),
            Some(ErrorCode::ThrottlingException) => Err(messages::throttled()),
            Some(code) => Err(Error::new(code, "A test set this error at /_keystead/faults.")),
        }
    }

    fn take_matching(&self, operation: &str) -> Option<Fault> {
        let mut list = self.lock();
        let at = list.iter().position(|one| one.operation.is_none_or(|name| name == operation))?;
        match list[at].remaining_requests.map(|times| NonZeroU32::new(times.get() - 1)) {
            Some(None) => return Some(list.remove(at)),
            left => list[at].remaining_requests = left.flatten(),
        }
        Some(list[at])
    }
}
