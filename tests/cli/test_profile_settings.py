"""Each setting of a profile that botocore knows is in the manual, or is harmless to ignore."""

import inspect
import re

from botocore import args, client, configprovider, credentials, tokens
from support.pages import ROOT, page_text

# botocore has no table of the settings for credentials, so these patterns find them in its source.
READS = [
    r"(?:profile|profile_config|scoped_config|service_config)(?:\.get\(|\[)['\"](\w+)",
    r"self\._get_config\('(\w+)",
    r"'(aws_\w+_(?:id|key|token))'",
]
# The settings that Keystead ignores, by the reason why that does no harm.
IGNORED = {
    "They choose among AWS's host names": """
        use_fips_endpoint use_dualstack_endpoint sts_regional_endpoints
        endpoint_discovery_enabled account_id_endpoint_mode aws_account_id
        disable_host_prefix_injection
    """,
    "No metadata service is called": """
        metadata_service_timeout metadata_service_num_attempts ec2_metadata_service_endpoint
        ec2_metadata_service_endpoint_mode ec2_metadata_v1_disabled imds_use_ipv6
    """,
    "They tune the transport": """
        retry_mode max_attempts defaults_mode tcp_keepalive tcp_keepalive_idle
        tcp_keepalive_interval tcp_keepalive_count disable_request_compression
        request_min_compression_size_bytes
    """,
    "Every call is signed with Signature Version 4": """
        auth_scheme_preference sigv4a_signing_region_set signature_version
    """,
    "The proxies of other tools are not used": """
        proxy_ca_bundle proxy_client_cert proxy_use_forwarding_for_https
    """,
    "They do not apply to KMS or STS": """
        s3 s3_use_arn_region s3_us_east_1_regional_endpoint s3_disable_express_session_auth
        request_checksum_calculation response_checksum_validation
    """,
    "They concern the SDK's own models and telemetry": """
        api_versions data_path parameter_validation sdk_ua_app_id csm_enabled csm_host csm_port
        csm_client_id
    """,
}


def known_to_botocore():
    names = set(credentials.SSOProvider._ALL_REQUIRED_CONFIG_VARS)
    for table in (
        configprovider.BOTOCORE_DEFAUT_SESSION_VARIABLES,
        configprovider.DEFAULT_S3_CONFIG_VARS,
        configprovider.DEFAULT_PROXIES_CONFIG_VARS,
    ):
        for spellings, *_ in table.values():
            for name in spellings if isinstance(spellings, list) else [spellings]:
                # A nested setting counts by its outer name.
                names.add(name[0] if isinstance(name, tuple) else name)
    for module in args, client, configprovider, credentials, tokens:
        for pattern in READS:
            names.update(re.findall(pattern, inspect.getsource(module)))
    return names - {None}


def documented():
    section = page_text("docs/use/clients.md", "Differences from the `aws` command")
    rows = re.findall(r"\| (.*) \| (?:honours|refuses) \|", section)
    return set(re.findall(r"`(\w+)`", " ".join(rows)))


def test_every_setting_of_botocore_is_documented_or_harmless():
    assert documented() | set(" ".join(IGNORED.values()).split()) == known_to_botocore()


def test_the_client_reads_every_setting_that_is_not_harmless():
    source = (ROOT / "crates/remote/aws-client/src/profile_setting.rs").read_text()
    assert set(re.findall(r'=> "(\w+)"', source)) == documented()
