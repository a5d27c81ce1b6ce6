//! The commands that run until they are stopped: nodes, gateways and the console.

pub mod console;
pub mod dev;
pub mod gateway_monitoring;
pub mod kubernetes;
pub mod kubernetes_secrets;
pub mod server;
pub mod tang;
pub mod xks;
