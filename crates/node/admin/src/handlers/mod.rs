//! The handlers of the service `Admin`. Each describes its call for the audit trail, and leaves the
//! work to another module.

mod accounts;
mod cluster;
mod regions;
mod review;
