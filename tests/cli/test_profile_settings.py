"""The manual says what becomes of each setting of a profile that botocore knows."""

import inspect
import pathlib
import re

from botocore import args, client, configprovider, credentials, tokens

ROOT = pathlib.Path(__file__).parents[2]
# botocore has no table of the settings for credentials, so these patterns find them in its source.
READS = [
    r"(?:profile|profile_config|scoped_config|service_config)(?:\.get\(|\[)['\"](\w+)",
    r"self\._get_config\('(\w+)",
    r"'(aws_\w+_(?:id|key|token))'",
]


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


def documented(treatments):
    rows = re.findall(
        rf"\| (.*) \| (?:{treatments}) \|", (ROOT / "docs/use/profiles.md").read_text()
    )
    return set(re.findall(r"`(\w+)`", " ".join(rows)))


def test_the_manual_has_every_setting_of_botocore():
    assert documented("honours|refuses|ignores") == known_to_botocore()


def test_the_client_reads_every_setting_that_is_not_harmless():
    source = (ROOT / "crates/aws-client/src/profile_setting.rs").read_text()
    assert set(re.findall(r'=> "(\w+)"', source)) == documented("honours|refuses")
