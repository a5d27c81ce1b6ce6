//! The listeners that serve clients, and the readiness check.
//!
//! A [`Frontend`] accepts requests in all protocols and passes each to the services of one
//! [`ServedRegion`]. Regions use no global state.
#![forbid(unsafe_code)]

pub mod credentials;
pub mod expiry;
mod front;
mod gauges;
pub mod health;
mod health_state;
mod kmip_expiries;
mod kmip_port;
mod monitoring_port;
pub mod presented_certificate;
mod readiness;
mod rehearsal;
pub mod review;
mod served_region;
mod stored_keys_api;

pub use expiry::NodeCertificates;
pub use front::{
    Frontend, FrontendOptions, KmipService, RegionSource, StartStep, is_from_web_page,
};
pub use health::{answer_health_questions, watch_health};
pub use kmip_port::kmip_port_states;
pub use monitoring_port::MonitoringPort;
pub use readiness::{NotReady, Readiness};
pub use review::explain::{ReinterpretedStatement, reinterpreted_statements};
pub use served_region::{RegionOptions, ServedRegion};
