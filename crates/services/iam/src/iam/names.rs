//! Validation of the entity names and paths in requests.

use std::fmt::Display;
use std::str::FromStr;

use keystead_api::query::{Fault, messages};
use keystead_state_machine::proto::{EntityRef, UpdateEntity};
use keystead_types::IamPath;

/// Checks that `name` parses as a `T`. `member` is the request field that the error names.
pub(super) fn validate_name<T: FromStr + Display>(
    name: &str,
    member: &str,
) -> Result<String, Fault> {
    let name: T = name.parse().map_err(|_| messages::invalid_name(member))?;
    Ok(name.to_string())
}

/// Parses an optional path. The default is `/`.
pub(super) fn parse_path(path: Option<&str>) -> Result<IamPath, Fault> {
    path.map_or_else(
        || Ok(IamPath::default()),
        |path| path.parse().map_err(|_| messages::invalid_path()),
    )
}

/// Builds the command that changes an entity's name and path. `new_name` must parse as a `T`.
pub(super) fn rename_command<T: FromStr + Display>(
    entity: EntityRef,
    new_name: Option<&str>,
    member: &str,
    new_path: Option<&str>,
) -> Result<keystead_auth::author::StateChange, Fault> {
    let new_name = new_name.map(|new| validate_name::<T>(new, member)).transpose()?;
    let new_path = new_path.map(|new| parse_path(Some(new))).transpose()?;
    let new_path = new_path.map(|path| path.to_string());
    Ok(UpdateEntity { entity: Some(entity), new_name, new_path }.into())
}
