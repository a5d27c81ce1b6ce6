//! The services of AWS that a node serves. Clients get an endpoint for each, because one endpoint
//! for all would also receive their calls to S3.

pub const ENDPOINT_VARIABLES: [&str; 5] = [
    "AWS_ENDPOINT_URL_KMS",
    "AWS_ENDPOINT_URL_STS",
    "AWS_ENDPOINT_URL_IAM",
    "AWS_ENDPOINT_URL_CLOUDTRAIL",
    "AWS_ENDPOINT_URL_RESOURCE_GROUPS_TAGGING_API",
];

/// Returns the names for the `services` section of a profile.
pub(crate) fn names_in_profiles() -> impl Iterator<Item = String> {
    ENDPOINT_VARIABLES
        .into_iter()
        .map(|name| name.trim_start_matches("AWS_ENDPOINT_URL_").to_lowercase())
}
