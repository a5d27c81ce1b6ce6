//! Finds the endpoints of KMS and STS in the variables and the profile.
//!
//! A profile that was written for other tools can name any service, such as an S3 store. So its
//! endpoint gets no data and no credentials until it has answered as a KMS does.

use anyhow::{Context, Result};
use http::Uri;

pub use crate::endpoint_check::Unconfirmed;
use crate::endpoint_check::{OtherService, confirm};
use crate::settings::{self, parse_endpoint};
use crate::shared_files::{config_path, read_if_present, variable};
use crate::transport::NoConnection;
use crate::warning::warn;

const DEFAULT_ENDPOINT: &str = "http://127.0.0.1:9470";

#[derive(Clone, PartialEq, Eq)]
pub struct KmsEndpoint {
    pub url: Uri,
    pub origin: Origin,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// An option or a variable.
    Given,
    Profile,
    /// The default address, because nothing names another.
    Default,
    /// The default address, because the profile's endpoint or its file was skipped.
    Fallback,
}

/// Returns the endpoint of KMS. `option` is the value of `--endpoint-url`.
pub async fn of_kms(option: Option<&str>) -> Result<KmsEndpoint> {
    if let Some(url) = option.map(str::to_owned).or_else(|| of_variables("kms")) {
        return Ok(KmsEndpoint { url: parse_endpoint(&url)?, origin: Origin::Given });
    }
    if let Some(url) = of_service("kms").await? {
        return Ok(KmsEndpoint { url, origin: Origin::Profile });
    }
    let url = Uri::from_static(DEFAULT_ENDPOINT);
    if settings::endpoint_of_profile("kms")?.is_none() && read_if_present(config_path()).is_ok() {
        return Ok(KmsEndpoint { url, origin: Origin::Default });
    }
    confirm(&url).await.context("use the default address instead of the profile's")?;
    Ok(KmsEndpoint { url, origin: Origin::Fallback })
}

/// Returns the endpoint that a variable or the profile gives to a service, such as `kms`.
pub async fn of_service(service: &str) -> Result<Option<Uri>> {
    if let Some(url) = of_variables(service) {
        return parse_endpoint(&url).map(Some);
    }
    if settings::is_profile_named() {
        read_if_present(config_path())?;
    }
    settings::check_endpoint_of_profile(service)?;
    let url = accept_from_profile(settings::endpoint_of_profile(service)?).await?;
    // If `services` is misspelt, `endpoint_url` may be that of another service, such as S3.
    if let Some(url) = &url
        && settings::is_profile_binding()
        && settings::shared_files()?.lacks_services(&settings::profile_name())
    {
        confirm(url).await.context("use endpoint_url instead of services")?;
    }
    Ok(url)
}

/// Returns the endpoint of STS if it has one of its own. Otherwise STS is where KMS is.
pub async fn of_separate_sts() -> Result<Option<Uri>> {
    if let Some(url) = variable("AWS_ENDPOINT_URL_STS") {
        return parse_endpoint(&url).map(Some).context("read AWS_ENDPOINT_URL_STS");
    }
    if of_variables("kms").is_some() {
        return Ok(None);
    }
    settings::check_endpoint_of_profile("sts")?;
    let (sts, kms) = (settings::endpoint_of_profile("sts")?, settings::endpoint_of_profile("kms")?);
    accept_from_profile(sts.filter(|sts| Some(sts) != kms.as_ref())).await
}

fn of_variables(service: &str) -> Option<String> {
    let own = variable(&format!("AWS_ENDPOINT_URL_{}", service.to_uppercase()));
    own.or_else(|| variable("AWS_ENDPOINT_URL"))
}

/// Returns `None` for an endpoint that is meant for other tools.
async fn accept_from_profile(url: Option<String>) -> Result<Option<Uri>> {
    let Some(url) = url else { return Ok(None) };
    let (profile, is_named) = (settings::profile_name(), settings::is_profile_named());
    let files = settings::shared_files()?;
    let is_for_kms = files.endpoint_in_services(&profile, "kms") == Some(url.as_str());
    if settings::is_profile_binding() || (is_named && is_for_kms) {
        return parse_endpoint(&url).map(Some);
    }
    let (is_unreachable, error) = match parse_endpoint(&url) {
        Ok(endpoint) => match confirm(&endpoint).await {
            Ok(()) => return Ok(Some(endpoint)),
            Err(error) => (error.is::<NoConnection>(), error),
        },
        Err(error) => (true, error),
    };
    let is_profile_unused = !is_named && settings::has_credentials_in_variables();
    let may_skip = error.is::<OtherService>() || (is_unreachable && is_profile_unused);
    if is_for_kms || !may_skip || settings::is_profile_for_keystead()? {
        let file = files.file_with_endpoint(&profile, &url)?;
        return Err(error.context(format!("profile {profile} in {}", file.display())));
    }
    warn(&format!("the endpoint of profile {profile} is not used: {error:#}"));
    Ok(None)
}
