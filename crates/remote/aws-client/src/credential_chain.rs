//! Finds the credentials for a client, in the order of the `aws` command.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use http::Uri;
use keystead_types::{AccountId, Arn};

use crate::client::Client;
use crate::credentials::Credentials;
use crate::endpoints::{self, KmsEndpoint, Origin};
use crate::profile_setting::Setting;
use crate::route::Route;
use crate::sections::Section;
use crate::settings::{self, report_mistake};
use crate::shared_files::{SharedFiles, config_path, credentials_path, read_if_present, variable};
use crate::signing_region::SigningRegion;
use crate::sts::{self, DEFAULT_SESSION_NAME, RoleToAssume};
use crate::transport::{error_code, is_endpoint_of_profile, is_of_aws};
use crate::warning::warn;

const EXPORT_ADVICE: &str =
    "use a profile with `credential_process = aws configure export-credentials --profile NAME`";

/// A profile has no source of credentials that Keystead can use.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct NoSource(String);

impl Client {
    /// Creates a client by the options, the variables and the profile of this process.
    pub async fn from_environment(endpoint: Option<&str>) -> Result<Self> {
        Self::from_environment_at(&endpoints::of_kms(endpoint).await?).await
    }

    /// Like [`Self::from_environment`], for an endpoint that was found before.
    pub async fn from_environment_at(endpoint: &KmsEndpoint) -> Result<Self> {
        Self::from_environment_among(endpoint, &[]).await
    }

    /// Like [`Self::from_environment_at`]. Any of `machines` may stand in for the endpoint, to give a role.
    pub(crate) async fn from_environment_among(
        endpoint: &KmsEndpoint,
        machines: &[Uri],
    ) -> Result<Self> {
        let is_from_profile = endpoint.origin == Origin::Profile;
        let region = SigningRegion::from_environment(is_from_profile)?;
        let endpoint = endpoint.url.clone();
        // `--profile` comes before the credentials of the variables, and `AWS_PROFILE` after them.
        let use_variables = settings::profile_option().is_none();
        if use_variables && let Some(credentials) = Credentials::from_variables()? {
            return Ok(Self::in_region(endpoint, region, credentials));
        }
        let sts = Sts::OfEnvironment {
            kms: endpoint.clone(),
            is_from_profile,
            machines: machines.into(),
        };
        let chain = CredentialChain { files: settings::shared_files()?, sts, region: &region };
        let name = settings::profile_name();
        let credentials = match Box::pin(chain.find(&name, use_variables)).await {
            Err(error)
                if !settings::is_profile_chosen()
                    && is_source_foreign(&error)
                    && !is_endpoint_of_profile(&endpoint)? =>
            {
                Box::pin(chain.find_without_role(&name, error)).await?
            }
            found => found?,
        };
        Ok(Self::in_region(endpoint, region, credentials).with_failover(is_from_profile))
    }

    /// Returns a client like this one, with the credentials that the environment has now.
    pub async fn with_reloaded_credentials(&self) -> Result<Self> {
        let origin = if self.is_from_profile { Origin::Profile } else { Origin::Given };
        let endpoint = KmsEndpoint { url: self.endpoint().clone(), origin };
        Ok(Self::from_environment_at(&endpoint).await?.with_region(Some(self.region())))
    }

    /// Creates a client with the credentials of a profile, whatever the environment says.
    pub async fn of_profile(profile: &str, endpoint: Uri, region: &str) -> Result<Self> {
        let sts = if is_of_aws(&endpoint) { Sts::OfAws } else { Sts::At(endpoint.clone()) };
        let fixed = SigningRegion::Fixed(region.to_owned());
        let chain = CredentialChain { files: SharedFiles::read_available(), sts, region: &fixed };
        Ok(Self::new(endpoint, region, chain.find(profile, false).await?))
    }
}

struct CredentialChain<'a> {
    files: SharedFiles,
    sts: Sts,
    region: &'a SigningRegion,
}

/// Where roles are assumed.
enum Sts {
    At(Uri),
    /// It is looked up only for a role, so that its outage does not stop the users of access keys.
    OfEnvironment {
        kms: Uri,
        is_from_profile: bool,
        machines: Arc<[Uri]>,
    },
    /// AWS's STS is never called.
    OfAws,
}

impl CredentialChain<'_> {
    /// With `use_variables`, those of a web identity come before the profile's own credentials.
    async fn find(&self, name: &str, use_variables: bool) -> Result<Credentials> {
        let (mut name, mut roles) = (name.to_owned(), Vec::<(String, Section)>::new());
        let mut credentials = loop {
            let profile = self.files.profile(&name).unwrap_or_default();
            profile.show_warnings(&[Setting::CredentialProcess]);
            // A source profile gives its access key, not its role. So it can be its own source.
            let gives_key = !roles.is_empty() && profile.has(Setting::AccessKeyId);
            if !gives_key {
                let kinds = [Setting::RoleArn, Setting::WebIdentityTokenFile];
                report_mistake(&name, profile.mistake_in(&kinds))?;
            }
            let is_web_identity = profile.has(Setting::WebIdentityTokenFile);
            if gives_key || is_web_identity || !profile.has(Setting::RoleArn) {
                let use_variables = use_variables && roles.is_empty();
                let found = self.own_credentials(&name, &profile, use_variables).await?;
                break found.ok_or_else(|| NoSource(self.explain_missing(&name)))?;
            }
            let is_new = roles.iter().all(|(seen, _)| *seen != name);
            ensure!(is_new, "source_profile leads back to profile {name}");
            report_mistake(&name, profile.mistake_in(&Setting::OF_ROLE))?;
            let source = source_profile(&profile).with_context(|| format!("profile {name}"))?;
            roles.push((name, profile));
            let Some(source) = source else {
                break Credentials::from_variables()?.ok_or_else(|| {
                    NoSource(
                        "credential_source is Environment, but AWS_ACCESS_KEY_ID is not set".into(),
                    )
                })?;
            };
            name = source;
        };
        for (name, role) in roles.iter().rev() {
            let assumed = self.assume_role(credentials, role).await;
            credentials = assumed.with_context(|| format!("assume the role of profile {name}"))?;
        }
        Ok(credentials)
    }

    /// After the profile's role has failed with `error`, returns the web identity of the variables
    /// or the key of the credentials file, but only if the role belongs to another account.
    async fn find_without_role(&self, name: &str, error: anyhow::Error) -> Result<Credentials> {
        let profile = self.files.profile(name).unwrap_or_default();
        let role = profile.get(Setting::RoleArn).and_then(Arn::parse);
        let Some(account) = role.and_then(|arn| arn.account.parse::<AccountId>().ok()) else {
            return Err(error);
        };
        if !self.files.has_key_in_credentials(name) && !settings::has_credentials_in_variables() {
            return Err(error);
        }
        let Some(own) = self.own_credentials(name, &Section::default(), true).await? else {
            return Err(error);
        };
        let client = Client::in_region(self.sts().await?, self.region.clone(), own.clone());
        if client.account().await.with_context(|| format!("profile {name}"))? == account.to_string()
        {
            return Err(error);
        }
        warn(&format!("the role of profile {name} is not used: {error:#}"));
        Ok(own)
    }

    async fn own_credentials(
        &self,
        name: &str,
        profile: &Section,
        use_variables: bool,
    ) -> Result<Option<Credentials>> {
        let setting = |setting: Setting| {
            let named = variable(&format!("AWS_{}", setting.name().to_uppercase()));
            named.filter(|_| use_variables).or_else(|| profile.get(setting).map(str::to_owned))
        };
        if let Some((role_arn, file)) =
            setting(Setting::RoleArn).zip(setting(Setting::WebIdentityTokenFile))
        {
            report_mistake(name, profile.mistake_in(&[Setting::RoleSessionName]))?;
            let (endpoint, session_name) = (self.sts().await?, setting(Setting::RoleSessionName));
            let is_from_profile = self.is_kms_of_profile(&endpoint);
            let role = RoleToAssume {
                role_arn,
                route: self.route_to(&endpoint),
                endpoint,
                is_from_profile,
                session_name,
                duration_seconds: None,
            };
            let found = match role.assume_with_token_file(Path::new(&file)).await {
                Err(error) if !Path::new(&file).exists() => bail!(NoSource(format!("{error:#}"))),
                found => found?,
            };
            return Credentials::from_json(&found).map(Some);
        }
        profile.warn_of_skipping(Setting::WebIdentityTokenFile, "it needs role_arn");
        report_mistake(name, profile.mistake_in(&Setting::OF_ACCESS_KEY))?;
        // If the credentials file was skipped, the sources after it could give another identity.
        read_if_present(credentials_path())?;
        let in_file = self.files.in_credentials(name).and_then(Credentials::from_section);
        if in_file.is_none() {
            report_mistake(name, profile.mistake_in(&[Setting::CredentialProcess]))?;
        }
        let found = match (in_file, profile.get(Setting::CredentialProcess)) {
            (Some(found), _) => Some(found),
            (None, Some(command)) => Some(Credentials::from_process(command).await),
            (None, None) => {
                self.files.in_config("profile", name).and_then(Credentials::from_section)
            }
        };
        // Tools that sign in for the user put their result beside these settings.
        if found.is_some()
            && let Some(setting) = aws_sign_in(profile)
        {
            warn(&format!(
                "{setting} of profile {name} is skipped; its other credentials are used"
            ));
        }
        found.transpose().with_context(|| format!("profile {name}"))
    }

    async fn assume_role(&self, source: Credentials, role: &Section) -> Result<Credentials> {
        let endpoint = self.sts().await?;
        let is_from_profile = self.is_kms_of_profile(&endpoint);
        let route = self.route_to(&endpoint);
        let client = Client::in_region(endpoint, self.region.clone(), source)
            .with_failover(is_from_profile)
            .with_route(route);
        ensure!(
            !role.has(Setting::MfaSerial),
            NoSource("it has mfa_serial, and Keystead has no MFA".into())
        );
        let fields = [
            ("RoleArn", role.get(Setting::RoleArn)),
            ("RoleSessionName", role.get(Setting::RoleSessionName).or(Some(DEFAULT_SESSION_NAME))),
            ("ExternalId", role.get(Setting::ExternalId)),
            ("DurationSeconds", duration_seconds(role)),
        ];
        let fields =
            Vec::from_iter(fields.iter().filter_map(|(name, value)| Some((*name, (*value)?))));
        let response = client.call_sts("AssumeRole", &fields).await?;
        Credentials::from_json(&sts::parse_credentials(client.endpoint(), &response)?)
    }

    fn is_kms_of_profile(&self, endpoint: &Uri) -> bool {
        matches!(&self.sts, Sts::OfEnvironment { kms, is_from_profile: true, .. } if kms == endpoint)
    }

    fn route_to(&self, sts: &Uri) -> Route {
        match &self.sts {
            Sts::OfEnvironment { machines, .. } if machines.contains(sts) => {
                Route { machines: machines.clone(), ..Route::default() }
            }
            _ => Route::default(),
        }
    }

    async fn sts(&self) -> Result<Uri> {
        match &self.sts {
            Sts::At(endpoint) => Ok(endpoint.clone()),
            Sts::OfEnvironment { kms, .. } => {
                Ok(endpoints::of_separate_sts().await?.unwrap_or_else(|| kms.clone()))
            }
            Sts::OfAws => bail!("keystead assumes no role at AWS; {EXPORT_ADVICE}"),
        }
    }

    fn explain_missing(&self, name: &str) -> String {
        let [credentials, config] = [credentials_path(), config_path()]
            .map(|path| path.map_or_else(|why| format!("({why})"), |at| at.display().to_string()));
        let profile = self.files.profile(name);
        if let Some(setting) = profile.as_ref().and_then(aws_sign_in) {
            return format!(
                "profile {name} signs in at AWS, by {setting}. For Keystead, use `keystead login`; \
                 for AWS, {EXPORT_ADVICE}"
            );
        }
        match profile {
            _ if name == "default" => format!(
                "no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, \
                 or write the profile [default] to {credentials}"
            ),
            Some(_) => format!("profile {name} has no access key, role or credential_process"),
            None if name.contains('/') => format!(
                "{name} is not the folder of a profile, and there is no [{name}] in {credentials}, \
                 nor [profile {name}] in {config}"
            ),
            None => {
                format!("there is no [{name}] in {credentials}, nor [profile {name}] in {config}")
            }
        }
    }
}

/// Returns the name of a setting by which the profile signs in at AWS.
fn aws_sign_in(profile: &Section) -> Option<&'static str> {
    Setting::OF_AWS_SIGN_IN.into_iter().find(|setting| profile.has(*setting)).map(Setting::name)
}

/// Skips a duration that is no number, as the `aws` command does.
fn duration_seconds(role: &Section) -> Option<&str> {
    let seconds = role.get(Setting::DurationSeconds)?;
    if seconds.parse::<i64>().is_err() {
        warn("duration_seconds is not a number, so the session has the default duration");
        return None;
    }
    Some(seconds)
}

/// Whether a role has failed because its source credentials are not those of this cluster.
fn is_source_foreign(error: &anyhow::Error) -> bool {
    error.is::<NoSource>() || error_code(error) == Some("InvalidClientTokenId")
}

/// Returns the profile whose credentials assume a role, or `None` for those of the variables.
fn source_profile(role: &Section) -> Result<Option<String>> {
    match (role.get(Setting::SourceProfile), role.get(Setting::CredentialSource)) {
        (Some(name), None) => Ok(Some(name.to_owned())),
        (None, Some(source)) if source.eq_ignore_ascii_case("Environment") => Ok(None),
        (None, Some(source)) => {
            bail!(NoSource(format!("credential_source can only be Environment, not {source}")))
        }
        _ => bail!(NoSource("role_arn needs either source_profile or credential_source".into())),
    }
}
