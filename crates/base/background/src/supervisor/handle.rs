//! The ownership of a supervised task.

use tokio::task::JoinHandle;

/// A supervised task. Dropping the handle cancels the task, which is no failure.
#[must_use = "dropping the handle cancels the task"]
#[derive(Debug)]
pub struct TaskHandle(Option<JoinHandle<()>>);

impl TaskHandle {
    #[expect(clippy::disallowed_methods, reason = "`supervised` reacts to the end of the work")]
    pub(super) fn spawn(supervised: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(Some(tokio::spawn(supervised)))
    }

    /// Lets the task run until the process exits.
    pub fn detach(mut self) {
        self.0 = None;
    }

    pub fn cancel(&self) {
        if let Some(task) = &self.0 {
            task.abort();
        }
    }

    pub fn is_finished(&self) -> bool {
        self.0.as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// Waits for the end of the task.
    pub async fn join(mut self) {
        if let Some(task) = &mut self.0 {
            // The supervisor has caught any panic, so an error says only that the task was cancelled.
            let _ = task.await;
        }
    }
}

impl Drop for TaskHandle {
    fn drop(&mut self) {
        self.cancel();
    }
}
