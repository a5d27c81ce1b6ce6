//! Authentication, authorisation and the request pipeline.
#![forbid(unsafe_code)]

pub mod administrators;
pub mod audit_identity;
pub mod authenticate;
pub mod author;
pub mod authorisation_query;
pub mod authorise;
mod batch_caller;
pub mod caller;
pub mod certificate_session;
pub mod condition_values;
pub mod conditions;
pub mod context;
pub mod credentials;
pub mod grant_token;
pub mod json_service;
mod lasting_token;
pub mod pending_managed_key;
pub mod pipeline;
pub mod planned_request;
pub mod request_body;
pub mod resolve;
pub mod resource;
pub mod role_session;
pub mod sessions;
pub mod target;
mod timed_token;
pub mod token_proof;
pub mod transit_input;
pub mod web_identity;
