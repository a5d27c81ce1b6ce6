//! Runs the long-lived tasks of the process, and notices when one ends or falls behind.
//!
//! Read `list` first. `essential` and `job` have the two reactions, `periodic` has the shared loop, and
//! `running` keeps the facts that health reports.

mod attempt;
mod declaration;
mod essential;
mod handle;
mod job;
mod list;
mod periodic;
mod running;
#[cfg(test)]
mod tests;

pub use essential::{Latch, TaskFailure, check_essential_tasks, wait_for_task_failure};
pub use handle::TaskHandle;
pub use job::JobInstance;
pub use list::{EssentialTask, Job};
pub use periodic::{Next, Periodic, every, idle, repeat};
pub(crate) use running::RunningTask;
pub use running::{FaultKind, TaskFault, task_faults};
