//! The options, the variables and the profile of this process. An option comes before a variable,
//! and a variable before the profile. The files are read only if a setting needs them.
//!
//! Releases up to 0.3.0 read only access keys from the files, and had no `--profile` for calls. So
//! a script without that option may run beside a profile that is meant for other tools.

use std::sync::OnceLock;

use anyhow::{Context, Result, ensure};
use http::Uri;

use crate::profile_setting::Setting;
use crate::sections::Mistake;
use crate::shared_files::{SharedFiles, variable};
use crate::warning::warn;
use crate::{guest, profile_folder};

static OPTIONS: OnceLock<Options> = OnceLock::new();

#[derive(Clone, Default)]
struct Options {
    profile: Option<String>,
    region: Option<String>,
    is_login: bool,
}

/// Sets `--profile` and `--region` for all clients of this process, also for those that later renew
/// their credentials. Only the first call counts.
pub fn select(profile: Option<&str>, region: Option<&str>) {
    let given = |text: Option<&str>| text.filter(|text| !text.is_empty()).map(str::to_owned);
    let profile = given(profile);
    let folder = profile_folder::select(profile.as_deref());
    OPTIONS.get_or_init(|| Options {
        profile: profile.or(given(folder)),
        region: given(region),
        is_login: false,
    });
}

/// Like [`select`], for a `credential_process`. `KEYSTEAD_PROFILE` must not affect the tool that runs it.
pub fn select_for_other_tool(profile: Option<&str>) {
    profile_folder::select(Some(profile.unwrap_or_default()));
    select(profile, None);
}

/// Like [`select`], for the profile that `login` writes. That profile need not have any settings.
pub fn select_for_login(profile: &str) {
    OPTIONS.get_or_init(|| Options { profile: Some(profile.into()), region: None, is_login: true });
}

fn options() -> Options {
    let Some(guest) = guest::current() else { return OPTIONS.get().cloned().unwrap_or_default() };
    let profile = guest.profile.clone().or_else(profile_folder::selected);
    Options { profile, region: guest.region.clone(), is_login: false }
}

pub(crate) fn profile_option() -> Option<String> {
    options().profile
}

fn profile_variable() -> Option<String> {
    variable("AWS_PROFILE").or_else(|| variable("AWS_DEFAULT_PROFILE"))
}

pub(crate) fn profile_name() -> String {
    let named = profile_option().or_else(profile_variable);
    named.unwrap_or_else(|| "default".into())
}

/// Whether the user has named the profile to call Keystead with. `AWS_PROFILE` does not count
/// beside credentials in variables, because it may then be set for other tools.
pub(crate) fn is_profile_chosen() -> bool {
    profile_option().is_some() || (is_profile_named() && !has_credentials_in_variables())
}

/// Whether the chosen profile must have been written for Keystead. One with its access key in
/// `credentials` need not be: 0.3.0 took that key, and ignored the profile's endpoint and Region.
pub(crate) fn is_profile_for_keystead() -> Result<bool> {
    Ok(is_profile_chosen() && !shared_files()?.has_key_in_credentials(&profile_name()))
}

pub(crate) fn is_profile_named() -> bool {
    profile_option().is_some() || profile_variable().is_some()
}

pub(crate) fn has_credentials_in_variables() -> bool {
    variable("AWS_ACCESS_KEY_ID").is_some()
        || variable("AWS_ROLE_ARN").and(variable("AWS_WEB_IDENTITY_TOKEN_FILE")).is_some()
}

/// Whether every setting of the profile must apply, so that one that does not work is an error.
pub(crate) fn is_profile_binding() -> bool {
    let options = options();
    options.profile.is_some() && !options.is_login
}

/// Returns the Region of the option or of a variable.
pub(crate) fn given_region() -> Option<String> {
    options().region.or_else(|| variable("AWS_REGION")).or_else(|| variable("AWS_DEFAULT_REGION"))
}

/// Returns the Region of the option, of a variable or of the profile.
pub fn region() -> Result<Option<String>> {
    given_region().map_or_else(|| of_profile(Setting::Region), |given| Ok(Some(given)))
}

/// Drops the user and the password of a URL: no request needs them, and no message may show them.
pub fn parse_endpoint(url: &str) -> Result<Uri> {
    let Some((head, host)) = url.rsplit_once('@') else {
        return url.parse().with_context(|| format!("read endpoint {url:?}"));
    };
    let (scheme, user) = head.split_at(head.find("://").map_or(0, |at| at + "://".len()));
    // A part of the password would count as the host.
    ensure!(
        !user.contains(['/', '?', '#']),
        "the endpoint has /, ? or # before its @; give the URL without a user and a password"
    );
    let url = format!("{scheme}{host}");
    url.parse().with_context(|| format!("read endpoint {url:?}"))
}

pub(crate) fn shared_files() -> Result<SharedFiles> {
    if is_profile_binding() { SharedFiles::read() } else { Ok(SharedFiles::read_available()) }
}

/// Reports a mistake in a setting that is needed. It is only a warning if the profile may be meant
/// for other tools.
pub(crate) fn report_mistake(profile: &str, mistake: Option<Mistake>) -> Result<()> {
    let Some(mistake) = mistake else { return Ok(()) };
    let text = format!("profile {profile}: {mistake}");
    ensure!(!is_profile_binding() && !is_profile_for_keystead()?, text);
    warn(&text);
    Ok(())
}

pub(crate) fn of_profile(setting: Setting) -> Result<Option<String>> {
    let name = profile_name();
    let profile = shared_files()?.profile(&name).unwrap_or_default();
    report_mistake(&name, profile.mistake_in(&[setting]))?;
    profile.show_warnings(&[setting]);
    Ok(profile.get(setting).map(str::to_owned))
}

pub(crate) fn check_endpoint_of_profile(service: &str) -> Result<()> {
    let name = profile_name();
    let files = shared_files()?;
    let profile = files.profile(&name).unwrap_or_default();
    profile.show_warnings(&Setting::OF_ENDPOINT);
    if files.lacks_services(&name) {
        profile.warn_of_skipping(Setting::Services, "it names a section that does not exist");
    }
    report_mistake(&name, files.mistake_in_endpoint(&name, service))
}

pub(crate) fn endpoint_of_profile(service: &str) -> Result<Option<String>> {
    Ok(shared_files()?.endpoint(&profile_name(), service))
}
