//! The routes of Vault's KV 2 that databases use for their keys. See design decision 14.
//!
//! Each version of a path is a stored key. Its name is the path, and its secret is the JSON of `data`.

mod deletion;
pub(crate) mod failed_writes;
mod hiding;
mod import;
mod listing;
mod reading;
mod settings;
mod versions;
mod writing;

use http::Method;
use http::request::Parts;
use keystead_api::messages;
use keystead_auth::transit_input::KV_PROTOCOL;
use keystead_state_machine::proto::MountRecord;
use keystead_stored_keys::{self as stored_keys, Scope, Step, action};
use keystead_types::kv_limits::check_path;
use percent_encoding::percent_decode_str;

use crate::call::{Call, Output};
use crate::fault::Fault;
use crate::fields::Fields;
use crate::verb::Verb;
use crate::{mount_routes, parameters};
use hiding::Hiding;
use import::Import;
use listing::Listing;
use writing::Write;

/// The second segments of all paths of KV 2, and that of the route for `keystead migrate`.
const ROUTES: [&str; 8] =
    ["data", "metadata", "subkeys", "delete", "undelete", "destroy", "config", "migration"];

/// Returns the name of the mount that a request is for, if that might be a KV mount.
pub(crate) fn mount_in<'p>(method: &Method, path: &[&'p str]) -> Option<&'p str> {
    match *path {
        ["sys", "mounts", name]
        | ["sys", "mounts", name, "tune"]
        | ["sys", "internal", "ui", "mounts", name, ..] => (method == Method::GET).then_some(name),
        [name, route, ..] => ROUTES.contains(&route).then_some(name),
        _ => None,
    }
}

pub(crate) struct KvRequest {
    mount: MountRecord,
    route: Route,
}

enum Route {
    DescribeMount {
        is_tuning: bool,
    },
    /// Without a version, it reads the latest.
    Read {
        path: String,
        version: Option<u32>,
    },
    ReadConfig,
    ReadMetadata {
        path: String,
    },
    Write(Write),
    Hide(Hiding),
    Import(Import),
    ConfirmSettings {
        path: String,
    },
    DeletePath {
        path: String,
    },
    List(Listing),
}

impl KvRequest {
    pub fn read(
        mount: MountRecord,
        head: &Parts,
        verb: Verb,
        path: &[&str],
        fields: &mut Fields,
        body: &[u8],
    ) -> Result<Self, Fault> {
        let is_patch = head.method == Method::PATCH;
        if matches!(verb, Verb::Read | Verb::List) {
            fields.take::<parameters::KvScan>().scan.refuse("list each folder")?;
        }
        let route = match (verb, path) {
            (_, ["sys", "mounts", _, "tune"]) => Route::DescribeMount { is_tuning: true },
            (_, ["sys", ..]) => Route::DescribeMount { is_tuning: false },
            (Verb::Read, [_, "data", rest @ ..]) => {
                let given: parameters::KvRead = fields.take();
                Route::Read {
                    path: checked(rest)?,
                    version: given.version.number()?.filter(|number| *number > 0),
                }
            }
            (Verb::Write, [_, "data", rest @ ..]) => {
                Route::Write(Write::read(checked(rest)?, is_patch, fields, body)?)
            }
            _ if is_patch => return Err(unsupported_route()),
            (Verb::Delete, [_, "data", rest @ ..]) => {
                Route::Hide(Hiding::of_latest(checked(rest)?, fields)?)
            }
            (Verb::Write, [_, route @ ("delete" | "undelete"), rest @ ..]) => {
                Route::Hide(Hiding::read(checked(rest)?, *route == "delete", fields.take())?)
            }
            (Verb::Write, [_, "migration", rest @ ..]) => {
                Route::Import(Import::read(checked(rest)?, fields.take(), body)?)
            }
            (Verb::Read, [_, "config"]) => Route::ReadConfig,
            (Verb::Read, [_, "metadata", rest @ ..]) => {
                Route::ReadMetadata { path: checked(rest)? }
            }
            (Verb::Write, [_, "metadata", rest @ ..]) => {
                settings::require_defaults(fields.take())?;
                Route::ConfirmSettings { path: checked(rest)? }
            }
            (Verb::Delete, [_, "metadata", rest @ ..]) => {
                // Vault deletes nothing here. Other routes take `a/` for `a`, and this one must not.
                if head.uri.path().ends_with('/') {
                    return Err(Fault::invalid(
                        "a folder cannot be deleted: delete each path in it",
                    ));
                }
                let reason = "this route deletes all versions; send single ones to delete/PATH";
                fields.take::<parameters::KvRead>().version.refuse(reason)?;
                fields.take::<parameters::KvVersions>().versions.refuse(reason)?;
                Route::DeletePath { path: checked(rest)? }
            }
            (Verb::List, [_, "metadata", rest @ ..]) => {
                Route::List(Listing::read(checked_folder(rest)?, fields.take())?)
            }
            _ => return Err(unsupported_route()),
        };
        Ok(Self { mount, route })
    }

    pub async fn run(self, call: &Call<'_>) -> Result<Output, Fault> {
        let key = self
            .mount
            .kv_key
            .as_ref()
            .and_then(|key| key.key_id())
            .ok_or_else(messages::internal)?;
        let mut context = call.context_for_record()?;
        context.protocol = Some(KV_PROTOCOL);
        let (kms, region, audit) = (call.services.kms, call.services.region, call.services.audit);
        let services = stored_keys::Services { kms, region, audit };
        let scope = Scope::new(services, &context, (call.services.mounts.account, key));
        match self.route {
            Route::DescribeMount { is_tuning } => {
                let step = Step { event_name: "ReadKvMount", action: action::LIST, id: "" };
                let mut data = if is_tuning {
                    mount_routes::describe_tuning(&self.mount)
                } else {
                    mount_routes::describe(&self.mount)
                };
                data["path"] = format!("{}/", self.mount.name).into();
                scope.in_any_state().read(step, &|_| Ok::<_, Fault>(())).await?;
                // MariaDB reads the version from the top level.
                Ok(Output::DataAlsoAtTop(data.as_object().cloned().unwrap_or_default()))
            }
            Route::Read { path, version } => reading::read(&scope, &path, version).await,
            Route::ReadConfig => reading::config(&scope.in_any_state()).await,
            Route::ReadMetadata { path } => reading::metadata(&scope, &path).await,
            Route::Write(write) => write.run(&scope).await,
            Route::Hide(hiding) => hiding.run(&scope).await,
            Route::Import(import) => import.run(&scope).await,
            Route::ConfirmSettings { path } => settings::confirm(&scope, &path).await,
            Route::DeletePath { path } => deletion::delete_path(&scope, &path).await,
            Route::List(listing) => listing.run(&scope).await,
        }
    }
}

fn unsupported_route() -> Fault {
    Fault::invalid(
        "this route is not supported: a KV mount has no subkeys/ and no destroy/, and its settings \
         and metadata are fixed. `keystead stored-key` lists and destroys single versions",
    )
}

/// Removes the escapes of the URL once. The check then refuses any `%` that remains.
fn decoded(segments: &[&str]) -> String {
    percent_decode_str(&segments.join("/")).decode_utf8_lossy().into_owned()
}

fn checked(segments: &[&str]) -> Result<String, Fault> {
    let path = decoded(segments);
    check_path(&path).map_err(Fault::invalid)?;
    Ok(path)
}

/// Returns a folder that is empty, or ends with a slash.
fn checked_folder(segments: &[&str]) -> Result<String, Fault> {
    let folder = decoded(segments);
    // Some clients escape the last slash too.
    let path = folder.strip_suffix('/').unwrap_or(&folder);
    if path.is_empty() {
        return Ok(String::new());
    }
    check_path(path).map_err(Fault::invalid)?;
    Ok(format!("{path}/"))
}
