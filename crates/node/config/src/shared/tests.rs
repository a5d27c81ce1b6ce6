use super::editing::{adopt, copy_identity, keep_adopted, without_adopted};
use super::values::{SharedSettings, of_table};
use crate::Config;
use crate::read::parse_toml;

const PLAIN: &str = "# A comment\nregion = 'eu-central-1'\nname = 'a'\ndata_dir = '/d'\n\
                     audit.directory = '/a'\n\n[tls]\ncertificate = '/c'\nkey = '/k'\n";
const PROTOCOLS: &str = "[transit]\naccount = '111122223333'\nmounts = ['two', 'one']\n\
                         [kmip]\nlisten = '0.0.0.0:5696'\naccount = '111122223333'\n";

fn recorded(text: &str) -> SharedSettings {
    of_table(&parse_toml(text).unwrap())
}

#[test]
fn no_secret_in_a_url_or_in_place_of_a_file_is_recorded() {
    for url in [
        "https://user:hunter2@host",
        "user:hunter2,/a@host:3128",
        "https://host/?token=a@hunter2",
        "https://host#hunter2",
        "HTTPS://host/a,hunter2/v1",
    ] {
        let settings = recorded(&format!(
            "outbound.proxy = '{url}'\notlp.endpoint = '{url}'\nseal.path = 'hunter2'\n\
             tls.key = 'hunter2'\n[[oidc.issuer]]\njwks_url = '{url}'\n[[hsm]]\nuser = 'a:hunter2'"
        ));
        assert_eq!(settings.len(), 5);
        assert!(!format!("{settings:?}").contains("hunter2"), "{settings:?}");
    }
}

#[test]
fn the_spelling_of_a_value_makes_no_difference() {
    let one = "transit.mounts = ['b', 'a']\nbackup.every = '48h'\nbackup.keep = 3\n\
               backup.archive = false\nkmip.listen = ':1'\nseal.path = '/a'\nname = 'a'";
    let other = "transit.mounts = 'a,b'\nbackup.every = '2d'\nbackup.keep = '3'\n\
                 kmip.listen = '0.0.0.0:1'\nseal.path = ['/b']\nname = 'b'";
    assert_eq!(recorded(one), recorded(other));
    assert_ne!(recorded("[[hsm]]\ntoken = 'a'"), recorded("[[hsm]]\ntoken = 'b'"));
}

#[test]
fn adoption_gives_the_same_settings_and_can_be_told_from_an_edit() {
    let cluster = recorded(&format!("audit.keep_for = '400d'\n{PLAIN}{PROTOCOLS}"));
    let adoption = adopt(PLAIN, &cluster, &|_| None).unwrap();
    assert_eq!(adoption.settings, cluster);
    assert_eq!(without_adopted(&adoption.text), PLAIN);
    assert!(adopt(&adoption.text, &cluster, &|_| None).unwrap().added.is_empty());

    let later = format!("{PLAIN}[transit]\naccount = '444455556666'\n");
    let kept = keep_adopted(&adoption.text, &later).unwrap();
    assert_eq!(without_adopted(&kept), later);
    assert_eq!(recorded(&kept)["transit.account"], "444455556666");
    assert_eq!(recorded(&kept)["kmip.listen"], ":5696");
}

#[test]
fn local_values_win_and_only_harmless_valid_settings_are_adopted() {
    let mut cluster = recorded(&PROTOCOLS.replace("0.0.0.0", "127.0.0.1"));
    for (name, value) in [
        ("security.require_token_proof", "true"),
        ("backup.keep", "30"),
        ("attestation.ca_file", "/ca.pem"),
        ("otlp.endpoint", "https://collector.example"),
        ("jwks.account", "111122223333\"\n[seal]\npath = \"/other"),
        ("quotas.tags_per_key", "51"),
        ("later.setting", "true"),
    ] {
        cluster.insert(name.into(), value.into());
    }
    let text = format!("{PLAIN}[security]\nrequire_token_proof = false");
    let variable = |name: &str| (name == "KEYSTEAD_BACKUP_KEEP").then(|| "5".to_owned());
    let adoption = adopt(&text, &cluster, &variable).unwrap();
    assert_eq!(adoption.added, ["transit.account", "transit.mounts"]);
}

#[test]
fn a_new_identity_keeps_all_other_lines() {
    let text = format!("{PLAIN}[cluster]\nseeds = [\n  'a:1',\n]\n# Mine\n{PROTOCOLS}");
    let source = "name = 'b'\n[cluster]\nadvertise = 'b:1'\nseeds = ['b:1', 'c:1']";
    let renamed = copy_identity(source, &text).unwrap();
    assert!(renamed.ends_with(&format!("# Mine\n{PROTOCOLS}")));
    let config = Config::parse(&renamed, |_| None).unwrap();
    assert_eq!(config.name, "b");
    assert_eq!(config.cluster.advertise.unwrap(), "b:1");
    assert_eq!(config.cluster.seeds, ["b:1", "c:1"]);
}
