//! Starts all tasks and threads of a serving process, so that none ends in silence, and so that requests
//! do not wait for them.
//!
//! # No task ends in silence
//!
//! `supervisor/list.rs` names each long-lived task, and declares the reaction to its unexpected end:
//!
//! - The end of an [`EssentialTask`] stops the process.
//! - A [`Job`] restarts after a growing pause, and [`task_faults`] reports that for a while.
//!
//! Periodic work of both kinds runs in the loop [`repeat`], and [`task_faults`] reports it when its last
//! run is too long ago. The work of one request needs no supervisor, and starts with
//! [`spawn_for_request`] or [`spawn_blocking`]. `clippy.toml` forbids all other ways to start a task.
//!
//! # Requests do not wait
//!
//! Linux lets a busy thread keep its processor for several milliseconds, which is many times what a
//! request takes. This crate has two remedies:
//!
//! - Work with a loop runs [in slices](spawn), and calls [`give_way`] in that loop. It keeps its
//!   priority, so it may take the locks of requests between two such calls, and it can [`hurry`] when
//!   it falls behind.
//! - Work that cannot be divided runs [at a low priority](spawn_at_low_priority). A thread cannot get
//!   its priority back, so such work must not hold a lock that requests need.
//!
//! Writing the audit trail and the archive never gives way, because promises depend on both.

mod panics;
mod priority;
mod slices;
mod supervisor;
mod unsupervised;

pub use panics::install_panic_hook;
pub use priority::{block_at_low_priority, lower_own_priority, spawn_at_low_priority};
pub use slices::{give_way, hurry, hurry_after, in_slices, spawn};
pub use supervisor::{
    EssentialTask, FaultKind, Job, JobInstance, Latch, Next, Periodic, TaskFailure, TaskFault,
    TaskHandle, check_essential_tasks, every, idle, repeat, task_faults, wait_for_task_failure,
};
pub use unsupervised::{spawn_blocking, spawn_for_request};
