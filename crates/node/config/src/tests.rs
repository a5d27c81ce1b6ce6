use keystead_lifecycle::seals::{KmsDriver, KmsKey, install_kms_driver};
use keystead_oidc::KeySource;
use zeroize::Zeroizing;

use super::*;

const MINIMAL_CONFIG: &str = r#"
        region = "eu-central-1"
        data_dir = "/var/lib/keystead"
        [seal]
        path = "/etc/keystead/seal.key"
        [audit]
        path = "/var/log/keystead/audit.json"
    "#;

fn parse(text: &str) -> Result<Config> {
    Config::parse(text, |_| None)
}

#[test]
fn minimal_config_listens_on_loopback() {
    let config = parse(MINIMAL_CONFIG).unwrap();
    assert!(config.client_addr.ip().is_loopback());
    assert_eq!(config.shutdown_grace, Duration::from_secs(10));
}

#[test]
fn plain_http_on_non_loopback_address_needs_allow_plain_http() {
    let open = format!("{MINIMAL_CONFIG}\n[listen]\nclients = \"0.0.0.0:9470\"");
    let error = format!("{:#}", parse(&open).unwrap_err());
    assert!(error.contains("listen.allow_plain_http = true"), "{error}");
    assert!(parse(&format!("{open}\nallow_plain_http = true")).is_ok());
    let tls = format!("{open}\n[tls]\ncertificate = \"c\"\nkey = \"k\"");
    assert!(parse(&tls).unwrap().tls.is_some());
}

#[test]
fn unknown_setting_error_suggests_the_nearest_name() {
    let error = parse(&format!("{MINIMAL_CONFIG}\n[tls]\ncertifcate = \"c\"")).unwrap_err();
    assert!(format!("{error:#}").contains("\"tls.certificate\""), "{error:#}");
}

#[test]
fn environment_variables_override_the_file() {
    let variable = |name: &str| (name == "KEYSTEAD_STORAGE_MIN_FREE").then(|| "5GiB".into());
    let config = Config::parse(MINIMAL_CONFIG, variable).unwrap();
    assert_eq!(config.min_free_bytes, Some(5 << 30));
}

#[test]
fn cluster_seeds_are_parsed_and_expect_requires_a_join_secret() {
    let text = format!(
        "{MINIMAL_CONFIG}\n[cluster]\nseeds = [\"a:1\", \"b:2\"]\njoin_secret = \"s\"\nexpect = 3"
    );
    let config = parse(&text).unwrap();
    assert_eq!(config.cluster.seeds, ["a:1", "b:2"]);
    assert_eq!(config.cluster.bootstrap_expect, Some(3));
    let variable = |name: &str| (name == "KEYSTEAD_CLUSTER_SEEDS").then(|| "c:3, d:4".into());
    assert_eq!(Config::parse(&text, variable).unwrap().cluster.seeds, ["c:3", "d:4"]);
    assert!(parse(&format!("{MINIMAL_CONFIG}\n[cluster]\nexpect = 3")).is_err());
}

#[test]
fn client_ca_tables_are_parsed_and_require_tls() {
    let authority = "[[client_ca]]\nfile = \"a.pem\"\naccounts = [\"111122223333\"]";
    assert!(parse(&format!("{MINIMAL_CONFIG}\n{authority}")).is_err());
    let tls = "[tls]\ncertificate = \"c\"\nkey = \"k\"";
    let config = parse(&format!("{MINIMAL_CONFIG}\n{tls}\n{authority}")).unwrap();
    assert_eq!(config.client_cas[0].accounts[0].to_string(), "111122223333");
    let misspelt = authority.replace("accounts", "acounts");
    let error = parse(&format!("{MINIMAL_CONFIG}\n{tls}\n{misspelt}")).unwrap_err();
    assert!(format!("{error:#}").contains("client_ca.accounts"), "{error:#}");
}

#[test]
fn admin_listener_requires_a_client_ca_and_a_certificate() {
    let refused = |text: &str| format!("{:#}", parse(text).unwrap_err());
    assert_eq!(parse(MINIMAL_CONFIG).unwrap().admin, None);
    let open = format!("{MINIMAL_CONFIG}\n[admin]\nlisten = \"0.0.0.0:9473\"");
    assert!(refused(&open).contains("admin.listen requires admin.client_ca"));
    let trusting = format!("{open}\nclient_ca = \"ops.pem\"");
    assert!(refused(&trusting).contains("set admin.certificate and admin.key, or [tls]"));
    assert!(refused(&format!("{trusting}\nkey = \"k\"")).contains("or neither"));
    assert!(refused(&trusting.replace("listen =", "liston =")).contains("\"admin.listen\""));
    let closed = format!("{MINIMAL_CONFIG}\n[admin]\nclient_ca = \"ops.pem\"");
    assert!(refused(&closed).contains("admin.listen"));

    let own = format!("{trusting}\ncertificate = \"c\"\nkey = \"k\"");
    let tls = "[tls]\ncertificate = \"tc\"\nkey = \"tk\"";
    let pair = |text: &str| parse(text).unwrap().admin.unwrap().tls;
    assert_eq!(pair(&own), ("c".into(), "k".into()));
    assert_eq!(pair(&format!("{own}\n{tls}")), ("c".into(), "k".into()));
    assert_eq!(pair(&format!("{trusting}\n{tls}")), ("tc".into(), "tk".into()));

    let variable = |name: &str| (name == "KEYSTEAD_ADMIN_LISTEN").then(|| "[::1]:1".into());
    let text = format!("{closed}\n{tls}");
    let admin = Config::parse(&text, variable).unwrap().admin.unwrap();
    assert_eq!(admin.listen.port(), 1);
}

/// A program without a driver refuses the setting, but reading it calls no KMS.
struct UnusedDriver;

impl KmsDriver for UnusedDriver {
    fn encrypt(&self, _: &KmsKey, _: &[u8], _: &str) -> Result<Vec<u8>, String> {
        unreachable!()
    }

    fn decrypt(&self, _: &KmsKey, _: &[u8], _: &str) -> Result<Zeroizing<Vec<u8>>, String> {
        unreachable!()
    }
}

#[test]
fn kms_seal_accepts_a_key_id_and_rejects_an_alias() {
    install_kms_driver(&UnusedDriver);
    let seal = |key: &str| {
        parse(
            &MINIMAL_CONFIG
                .replace("[seal]", &format!("[seal]\nkms_key = {key:?}\nkms_region = \"r\"")),
        )
    };
    assert!(seal("1234abcd-12ab-34cd-56ef-1234567890ab").is_ok());
    for alias in ["alias/seal", "arn:aws:kms:r:111122223333:alias/seal"] {
        let error = format!("{:#}", seal(alias).unwrap_err());
        assert!(error.contains("is an alias"), "{error}");
    }
}

#[test]
fn keys_use_interval_defaults_to_60s_and_is_range_checked() {
    let interval = |text: &str| {
        parse(&format!("{MINIMAL_CONFIG}\n[keys]\nuse_interval = \"{text}\""))
            .map(|c| c.usage_report_interval)
    };
    assert_eq!(parse(MINIMAL_CONFIG).unwrap().usage_report_interval, Duration::from_secs(60));
    assert_eq!(interval("1s").unwrap(), Duration::from_secs(1));
    for odd in ["999ms", "0s", "25h"] {
        assert!(interval(odd).is_err(), "{odd}");
    }
}

#[test]
fn erase_within_defaults_to_one_hour_and_is_range_checked() {
    let within = |text: &str| {
        parse(&format!("{MINIMAL_CONFIG}\n[keys]\nerase_within = \"{text}\""))
            .map(|c| c.erase_within)
    };
    assert_eq!(parse(MINIMAL_CONFIG).unwrap().erase_within, Duration::from_secs(3600));
    assert_eq!(within("4s").unwrap(), Duration::from_secs(4));
    for odd in ["3s", "25h"] {
        assert!(within(odd).is_err(), "{odd}");
    }
}

#[test]
fn oidc_issuer_key_sources_are_parsed_and_validated() {
    let issuers = |text: &str| parse(&format!("{MINIMAL_CONFIG}\n{text}")).map(|c| c.oidc_issuers);
    let one = "[[oidc.issuer]]\nurl = \"https://idp.example.com/a\"";
    let found = issuers(&format!("{one}\n[[oidc.issuer]]\nurl = \"https://b\"")).unwrap();
    assert_eq!(
        found.iter().map(|i| i.issuer.as_str()).collect::<Vec<_>>(),
        ["idp.example.com/a", "b"]
    );
    assert!(found.iter().all(|i| i.key_source == KeySource::Discovery && i.ca_file.is_none()));
    let file = issuers(&format!("{one}\njwks_file = \"keys.json\"")).unwrap();
    assert_eq!(file[0].key_source, KeySource::File("keys.json".into()));
    let url = issuers(&format!("{one}\njwks_url = \"https://c/keys\"\nca_file = \"ca\""));
    assert_eq!(url.unwrap()[0].key_source, KeySource::Url("https://c/keys".into()));
    for (odd, says) in [
        (format!("{one}\n{one}"), "twice"),
        (format!("{one}\njwks_file = \"a\"\njwks_url = \"https://b\""), "jwks_file or"),
        ("[[oidc.issuer]]\njwks_file = \"a\"".to_owned(), "oidc.issuer.url is missing"),
        ("[[oidc.issuer]]\nurl = \"http://a\"".to_owned(), "oidc.issuer.url"),
        (format!("{one}\njwks_fil = \"a\""), "\"oidc.issuer.jwks_file\""),
        ("[oidc.issuer]\nurl = \"https://a\"".to_owned(), "[[oidc.issuer]]"),
    ] {
        let error = format!("{:#}", issuers(&odd).unwrap_err());
        assert!(error.contains(says), "{error}");
    }
}

#[test]
fn read_mode_defaults_to_strict_and_can_be_bounded() {
    assert_eq!(parse(MINIMAL_CONFIG).unwrap().read_consistency, ReadConsistency::Strict);
    let bounded = format!("{MINIMAL_CONFIG}\n[reads]\nmode = \"bounded\"\nbound = \"50ms\"");
    assert_eq!(
        parse(&bounded).unwrap().read_consistency,
        ReadConsistency::Bounded(Duration::from_millis(50))
    );
    assert!(parse(&format!("{MINIMAL_CONFIG}\n[reads]\nmode = \"stale\"")).is_err());
}

#[test]
fn healing_is_off_by_default_and_its_delay_is_checked() {
    let cluster = |lines: &str| parse(&format!("{MINIMAL_CONFIG}\n[cluster]\n{lines}"));
    assert!(!cluster("").unwrap().cluster.heals);
    assert_eq!(cluster("heal = true").unwrap().cluster.heal_after, Duration::from_secs(300));
    let warnings = cluster("heal_after = \"1h\"").unwrap().warnings();
    assert!(warnings.iter().any(|warning| warning.contains("no effect without cluster.heal")));
    assert!(cluster("heal = true\nheal_after = \"1s\"").is_err());
}

#[test]
fn raft_timings_are_checked_against_each_other() {
    let timings = |lines: &str| {
        parse(&format!("{MINIMAL_CONFIG}\n[cluster]\n{lines}")).map(|config| config.timings)
    };
    assert_eq!(timings("").unwrap(), Timings::default());
    assert_eq!(
        timings("heartbeat_interval = '250ms'\nelection_timeout = '2s'").unwrap(),
        Timings::new(Duration::from_millis(250), Duration::from_secs(2))
    );
    for (line, cause) in [
        ("heartbeat_interval = '0ms'", "between 10ms and 1s"),
        ("heartbeat_interval = '101ms'", "(400ms) must be at least 4 times"),
        ("election_timeout = '11s'", "at most 10s"),
        ("election_timeout = 1000", "cluster.election_timeout"),
    ] {
        let error = format!("{:#}", timings(line).unwrap_err());
        assert!(error.contains(cause), "{error}");
    }
}

/// Turns on each section, so that the node reads all its settings. It has no setting with a default.
const ALL_SECTIONS: &str = r#"
    region = "eu-central-1"
    data_dir = "/d"
    tls = { certificate = "/c", key = "/k" }
    transit.account = "111122223333"
    backup.folder = "/b"
    audit = { path = "/a", rotate_at = "1MiB", deliver_to = "s3://audit/a" }
    client_ca = [{ file = "/ca", accounts = ["111122223333"] }]
    oidc.issuer = [{ url = "https://idp.example" }]
    xks_proxy = [{ endpoint = "https://xks.example", accounts = "*" }]
    hsm = [{ cluster_id = "cluster-abcdefghijk", accounts = "*", module = "/m", token = "t" }]
    request_quota = [{}]
    [seal]
    pkcs11_module = "/m"
    pkcs11_token = "t"
    pkcs11_key = "k"
    pkcs11_pin_file = "/p"
    kms_key = "1234abcd-12ab-34cd-56ef-1234567890ab"
    kms_region = "r"
"#;

/// Reads `ALL_SECTIONS` with one more setting, as a node does when it starts.
fn parse_all_sections(setting: Setting, value: toml::Value) -> Result<Config> {
    install_kms_driver(&UnusedDriver);
    let mut file = read::parse_toml(ALL_SECTIONS)?;
    let mut table = &mut file;
    for section in setting.section.split_terminator('.') {
        table = match table.entry(section).or_insert(toml::Table::new().into()) {
            toml::Value::Array(tables) => tables[0].as_table_mut().unwrap(),
            other => other.as_table_mut().unwrap(),
        };
    }
    table.insert(setting.name.to_owned(), value);
    let config = parse(&file.to_string())?;
    if ["xks_proxy", "hsm"].contains(&setting.section) {
        config.external.key_store_backends(&config.region)?;
    }
    Ok(config)
}

/// No setting takes a fraction. So a setting that accepts one is declared, but nothing reads it.
#[test]
fn every_declared_setting_is_read() {
    parse_all_sections(settings::HSM_USER, "user".into()).unwrap();
    for setting in SETTINGS.iter().chain(TABLE_ARRAY_SETTINGS) {
        let Err(error) = parse_all_sections(*setting, 1.5.into()) else {
            panic!("{setting} is declared, but `Config::parse` does not read it");
        };
        assert!(format!("{error:#}").contains(&setting.to_string()), "{setting}: {error:#}");
    }
}

#[test]
fn a_default_that_is_spelled_out_changes_neither_the_node_nor_its_record() {
    let plain = parse_all_sections(settings::DATA_DIR, "/d".into()).unwrap();
    // The bound is refused in the default mode.
    for setting in SETTINGS.iter().filter(|setting| **setting != settings::READS_BOUND) {
        if let Some(default) = setting.default_value() {
            assert_eq!(parse_all_sections(*setting, default.into()).unwrap(), plain, "{setting}");
        }
    }
}

#[test]
fn transit_has_the_defaults_of_a_development_node() {
    let config =
        parse(&format!("{MINIMAL_CONFIG}\n[transit]\naccount = \"111122223333\"")).unwrap();
    let mounts = keystead_transit::Mounts::of_account("111122223333".parse().unwrap());
    assert_eq!(config.transit, Some(mounts));
}

/// The record of shared settings leaves out every `false`, so it could not show that members differ
/// in a flag that is on by default.
#[test]
fn every_flag_is_off_by_default() {
    for setting in SETTINGS.iter().filter(|setting| setting.value_type == settings::Type::Flag) {
        assert_ne!(setting.default_value(), Some("true"), "{setting}");
    }
}

#[test]
fn no_adopted_setting_names_a_file() {
    use settings::{Class, Type};
    for setting in SETTINGS.iter().filter(|setting| setting.class == Class::Adopted) {
        let names_file = setting.value_type == Type::Path || setting.names_secret_file();
        assert!(!names_file, "another machine must not choose {setting}");
    }
}

#[test]
fn a_secret_in_place_of_any_key_file_is_redacted() {
    for setting in [settings::TLS_KEY, settings::ADMIN_KEY, settings::KMIP_KEY] {
        let secret = format!("a pasted secret for the section {}", setting.section);
        let _ = parse_all_sections(setting, secret.as_str().into());
        assert!(!keystead_files::redact::redact_text(&secret).contains(&secret), "{setting}");
    }
}
