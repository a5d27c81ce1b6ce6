//! Whether the background tasks of this process do their work.

use keystead_background::{FaultKind, TaskFault, task_faults};
use keystead_health::{Condition, Finding};

pub(super) fn find() -> Vec<Finding> {
    task_faults().into_iter().map(describe).collect()
}

fn describe(fault: TaskFault) -> Finding {
    let task = fault.task;
    let finding = match fault.kind {
        FaultKind::Failed { count, last_ago } => {
            let seconds = last_ago.as_secs();
            let detail = match count {
                1 => format!("{task} has failed {seconds} s ago."),
                _ => format!("{task} has failed {count} times, last {seconds} s ago."),
            };
            Finding::of(Condition::TaskFailed).with_detail(detail)
        }
        FaultKind::Late { last_run_ago } => Finding::of(Condition::TaskLate)
            .with_detail(format!("{task} has not ended a run for {} s.", last_run_ago.as_secs())),
    };
    finding.with_subject(task)
}
