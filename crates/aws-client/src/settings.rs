//! The profile, the Region, the endpoints and the CAs of this process. An option comes before a
//! variable, and a variable before the profile. The files are read only if a setting needs them.

use std::path::PathBuf;
use std::sync::OnceLock;

use anyhow::{Context, Result, ensure};
use http::Uri;

use crate::shared_files::{SharedFiles, variable};

const DEFAULT_REGION: &str = "us-east-1";

static OPTIONS: OnceLock<Options> = OnceLock::new();

struct Options {
    profile: Option<String>,
    region: Option<String>,
}

/// Sets `--profile` and `--region` for all clients of this process, also for those that later renew
/// their credentials. Only the first call counts.
pub fn select(profile: Option<&str>, region: Option<&str>) {
    let given = |text: Option<&str>| text.filter(|text| !text.is_empty()).map(str::to_owned);
    OPTIONS.get_or_init(|| Options { profile: given(profile), region: given(region) });
}

pub(crate) fn profile_option() -> Option<&'static str> {
    OPTIONS.get()?.profile.as_deref()
}

pub(crate) fn profile_name() -> String {
    let named = profile_option().map(str::to_owned).or_else(|| variable("AWS_PROFILE"));
    named.or_else(|| variable("AWS_DEFAULT_PROFILE")).unwrap_or_else(|| "default".into())
}

pub(crate) fn region() -> Result<String> {
    let option = OPTIONS.get().and_then(|options| options.region.clone());
    match option.or_else(|| variable("AWS_REGION")).or_else(|| variable("AWS_DEFAULT_REGION")) {
        Some(region) => Ok(region),
        None => Ok(of_profile("region")?.unwrap_or_else(|| DEFAULT_REGION.into())),
    }
}

/// Returns the endpoint that a variable or the profile gives to a service, such as `kms`.
pub fn endpoint(service: &str) -> Result<Option<Uri>> {
    let own = variable(&format!("AWS_ENDPOINT_URL_{}", service.to_uppercase()));
    let url = match own.or_else(|| variable("AWS_ENDPOINT_URL")) {
        None => SharedFiles::read()?.endpoint(&profile_name(), service),
        url => url,
    };
    url.as_deref().map(parse_endpoint).transpose()
}

/// Returns the endpoint of STS if it has one of its own. Otherwise STS is where KMS is.
pub fn separate_sts_endpoint() -> Result<Option<Uri>> {
    if let Some(url) = variable("AWS_ENDPOINT_URL_STS") {
        return parse_endpoint(&url).map(Some).context("read AWS_ENDPOINT_URL_STS");
    }
    if variable("AWS_ENDPOINT_URL").or_else(|| variable("AWS_ENDPOINT_URL_KMS")).is_some() {
        return Ok(None);
    }
    let (files, name) = (SharedFiles::read()?, profile_name());
    let (sts, kms) = (files.endpoint(&name, "sts"), files.endpoint(&name, "kms"));
    sts.as_deref().filter(|_| sts != kms).map(parse_endpoint).transpose()
}

pub(crate) fn ca_bundle() -> Result<Option<PathBuf>> {
    match std::env::var_os("AWS_CA_BUNDLE") {
        Some(path) => Ok(Some(path.into())),
        None => Ok(of_profile("ca_bundle")?.map(PathBuf::from)),
    }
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

fn of_profile(setting: &str) -> Result<Option<String>> {
    let profile = SharedFiles::read()?.profile(&profile_name());
    Ok(profile.and_then(|profile| profile.get(setting).map(str::to_owned)))
}
