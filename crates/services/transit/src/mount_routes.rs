//! The routes below `sys/mounts`, which list, declare, tune and remove mounts.

use keystead_api::Error;
use keystead_audit::{Event, Parameters};
use keystead_auth::caller::Caller;
use keystead_auth::json_service;
use keystead_crypto::digest::sha256;
use keystead_policy::{Action, action};
use keystead_state_machine::View;
use keystead_state_machine::proto::{MountRecord, PutMount, RemoveMount};
use keystead_types::{RequestId, lower_hex};
use serde_json::{Map, Value, json};

use crate::call::{Call, Output};
use crate::change::{self, Planned, denied, invalid};
use crate::fault::Fault;
use crate::fields::{Fields, shortened};
use crate::verb::{Verb, unknown_path, wrong_method};
use crate::{keys, mounts, parameters};

pub const MANAGE_MOUNTS_ACTION: Action = action!("kms:ManageTransitMounts");
const MAX_DESCRIPTION_BYTES: usize = 1024;
const NO_SUCH_FEATURE: &str = "a mount of Keystead has no such feature";

pub(crate) enum MountRequest<'a> {
    List,
    Read(&'a str),
    ReadTuning(&'a str),
    Declare(&'a str, Tuning),
    Tune(&'a str, Tuning),
    Remove(&'a str),
}

/// The settings that a request changes.
pub(crate) struct Tuning {
    description: Option<String>,
    default_lease_ttl: Option<u64>,
    max_lease_ttl: Option<u64>,
    listing_visibility: Option<String>,
}

impl<'a> MountRequest<'a> {
    pub fn read(verb: Verb, path: &[&'a str], fields: &mut Fields) -> Result<Self, Fault> {
        match (verb, path) {
            (Verb::Read, []) => Ok(Self::List),
            (Verb::Read, &[name]) => Ok(Self::Read(name)),
            (Verb::Read, &[name, "tune"]) => Ok(Self::ReadTuning(name)),
            (Verb::Write, &[name]) => Ok(Self::Declare(checked(name)?, read_new(fields)?)),
            (Verb::Write, &[name, "tune"]) => {
                Ok(Self::Tune(name, Tuning::read(fields.take(), fields.take())?))
            }
            (Verb::Delete, &[name]) => Ok(Self::Remove(checked(name)?)),
            (Verb::Write, [_, _, ..]) => Err(Fault::invalid("the path of a mount has no slash")),
            (_, [] | [_]) => Err(wrong_method()),
            _ => Err(unknown_path()),
        }
    }

    pub async fn run(self, call: &Call<'_>) -> Result<Output, Fault> {
        let account = call.services.mounts.account;
        match self {
            Self::List => {
                let all = list(call).await?.into_iter();
                let all = all.map(|mount| (format!("{}/", mount.name), describe(&mount)));
                Ok(Output::DataAlsoAtTop(all.collect::<Map<_, _>>()))
            }
            Self::Read(name) => Ok(describe(&find(call, name).await?).into()),
            Self::ReadTuning(name) => Ok(describe_tuning(&find(call, name).await?).into()),
            Self::Declare(name, tuning) => {
                let plan = |view: &View| match view.mount(account, name) {
                    Some(_) => Err(invalid(format!("path is already in use at {name}/"))),
                    // A declaration must not put the keys of AWS's API under this one by accident.
                    None if view.has_aliases_below(account, name)
                        && !call.services.mounts.is_configured(name) =>
                    {
                        Err(invalid(format!(
                            "aliases begin with alias/{name}/ already; to serve their keys, add the mount to transit.mounts"
                        )))
                    }
                    None => put(None, tuning.apply(undeclared(call, name))),
                };
                change(call, "CreateMount", name, &plan).await
            }
            Self::Tune(name, tuning) => {
                let plan = |view: &View| {
                    let mount = served(call, view).find(|mount| mount.name == name);
                    let mount = mount.ok_or_else(|| invalid(missing(name)))?;
                    put(view.mount(account, name), tuning.apply(mount))
                };
                change(call, "TuneMount", name, &plan).await
            }
            Self::Remove(name) => {
                let removal = RemoveMount { account: account.number(), name: name.to_owned() };
                let plan = |view: &View| match view.mount(account, name) {
                    Some(_) => Ok((Some(removal.clone().into()), Output::None)),
                    None if call.services.mounts.is_configured(name) => {
                        Err(invalid("the setting transit.mounts has this mount, so it stays"))
                    }
                    None => Ok((None, Output::None)),
                };
                change(call, "DeleteMount", name, &plan).await
            }
        }
    }
}

fn checked(name: &str) -> Result<&str, Fault> {
    mounts::check_name(name).map(|()| name).map_err(Fault::invalid)
}

fn read_new(fields: &mut Fields) -> Result<Tuning, Fault> {
    let given: parameters::CreateMount = fields.take();
    if given.r#type.word()?.as_deref() != Some("transit") {
        return Err(Fault::invalid("type must be transit; `keystead kv enrol` creates a KV mount"));
    }
    for field in [given.local, given.seal_wrap, given.external_entropy_access] {
        field.refuse(NO_SUCH_FEATURE)?;
    }
    let mut config = Fields::of(given.config.value()?.unwrap_or_default())?;
    // Clients send these in both places.
    let parameters::MountDetails { description, options, plugin_name, plugin_version } =
        config.take();
    for field in [description, options, plugin_name, plugin_version] {
        field.refuse("it belongs beside config, and not into it")?;
    }
    let tuning = Tuning::read(fields.take(), config.take())?;
    fields.warn_about("config", &config);
    Ok(tuning)
}

impl Tuning {
    fn read(
        details: parameters::MountDetails,
        config: parameters::MountConfig,
    ) -> Result<Self, Fault> {
        for field in [
            details.options,
            details.plugin_name,
            details.plugin_version,
            config.force_no_cache,
            config.audit_non_hmac_request_keys,
            config.audit_non_hmac_response_keys,
            config.passthrough_request_headers,
            config.allowed_response_headers,
            config.allowed_managed_keys,
            config.delegated_auth_accessors,
            config.identity_token_key,
            config.token_type,
        ] {
            field.refuse(NO_SUCH_FEATURE)?;
        }
        let tuning = Self {
            description: details.description.text()?,
            default_lease_ttl: config.default_lease_ttl.seconds()?,
            max_lease_ttl: config.max_lease_ttl.seconds()?,
            listing_visibility: config.listing_visibility.word()?,
        };
        if tuning.description.as_ref().is_some_and(|text| text.len() > MAX_DESCRIPTION_BYTES) {
            return Err(Fault::invalid(format!(
                "description has over {MAX_DESCRIPTION_BYTES} bytes"
            )));
        }
        if tuning.listing_visibility.as_ref().is_some_and(|word| word != "hidden") {
            return Err(Fault::invalid("listing_visibility must be hidden"));
        }
        Ok(tuning)
    }

    fn apply(&self, old: MountRecord) -> MountRecord {
        MountRecord {
            description: self.description.clone().unwrap_or(old.description),
            default_lease_ttl_seconds: self
                .default_lease_ttl
                .unwrap_or(old.default_lease_ttl_seconds),
            max_lease_ttl_seconds: self.max_lease_ttl.unwrap_or(old.max_lease_ttl_seconds),
            listing_visibility: self.listing_visibility.clone().unwrap_or(old.listing_visibility),
            ..old
        }
    }
}

fn put(previous: Option<&MountRecord>, mount: MountRecord) -> Result<Planned, Error> {
    let command = PutMount { mount: Some(mount), previous: previous.cloned() };
    Ok((Some(command.into()), Output::None))
}

async fn change(
    call: &Call<'_>,
    event_name: &'static str,
    mount: &str,
    plan: &(dyn Fn(&View) -> Result<Planned, Error> + Sync),
) -> Result<Output, Fault> {
    let (services, context) = (call.services, call.context_for_record()?);
    let authorised = |caller: &Caller, view: &View, event: &mut Event| {
        event.set_parameters(Parameters::new().text_if_any("mount", shortened(mount)));
        if caller.principal.account() != services.mounts.account {
            return Err(denied("only the account of the mounts can change them"));
        }
        json_service::authorise(
            (services.region, view),
            (&context, caller),
            MANAGE_MOUNTS_ACTION,
            event,
        )?;
        plan(view)
    };
    change::run(services, &context, event_name, &authorised).await
}

/// Mounts are the first part of aliases, so the permission to list those covers them.
async fn list(call: &Call<'_>) -> Result<Vec<MountRecord>, Fault> {
    keys::require_listing(call).await?;
    Ok(served(call, &call.services.region.view()).collect())
}

async fn find(call: &Call<'_>, name: &str) -> Result<MountRecord, Fault> {
    let found = list(call).await?.into_iter().find(|mount| mount.name == name);
    found.ok_or_else(|| Fault::invalid(missing(name)))
}

/// Terraform's provider looks for these words.
fn missing(name: &str) -> String {
    format!("No secret engine mount at {}/", shortened(name))
}

fn served(call: &Call<'_>, view: &View) -> impl Iterator<Item = MountRecord> {
    let mounts = call.services.mounts;
    let others = mounts.names.iter().filter(|name| view.mount(mounts.account, name).is_none());
    view.mounts_of(mounts.account).cloned().chain(others.map(|name| undeclared(call, name)))
}

fn undeclared(call: &Call<'_>, name: &str) -> MountRecord {
    let account = call.services.mounts.account.number();
    MountRecord { account, name: name.to_owned(), ..MountRecord::default() }
}

fn config(mount: &MountRecord) -> Value {
    let mut config = json!({
        "default_lease_ttl": mount.default_lease_ttl_seconds,
        "max_lease_ttl": mount.max_lease_ttl_seconds,
        "force_no_cache": false,
    });
    if !mount.listing_visibility.is_empty() {
        config["listing_visibility"] = mount.listing_visibility.as_str().into();
    }
    config
}

pub(crate) fn describe_tuning(mount: &MountRecord) -> Value {
    let mut tuning = config(mount);
    tuning["description"] = mount.description.as_str().into();
    if mount.kv_key.is_some() {
        tuning["options"] = kv_options();
    }
    tuning
}

fn kv_options() -> Value {
    json!({ "version": "2" })
}

pub(crate) fn describe(mount: &MountRecord) -> Value {
    let (kind, options) =
        if mount.kv_key.is_some() { ("kv", kv_options()) } else { ("transit", Value::Null) };
    let digest = sha256(format!("{}/{}", mount.account, mount.name).as_bytes());
    json!({
        "type": kind,
        "description": mount.description,
        "accessor": format!("{kind}_{}", lower_hex(&digest[..4])),
        "uuid": RequestId::from_random(std::array::from_fn(|at| digest[at])).to_string(),
        "config": config(mount),
        "options": options,
        "local": false,
        "seal_wrap": false,
        "external_entropy_access": false,
        "plugin_version": "",
        "running_plugin_version": "",
        "running_sha256": "",
        "deprecation_status": "supported",
    })
}
