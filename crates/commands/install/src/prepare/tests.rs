use std::fs;
use std::path::PathBuf;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Parser;
use keystead_config::Config;
use zeroize::Zeroizing;

use super::authority::Authority;
use super::*;
use crate::prepared::certificates::verify;
use crate::prepared::machine_folder::{MachineFolder, MachineSecrets, Role};

const PASSPHRASE: &str = "open sesame, please";
const NEW: &str = "--region eu-central-1 --machines a.example,b.example,10.0.0.3";
const KIT: &str = "--kit ~/prod/recovery-kit.txt";

#[derive(Parser)]
struct CommandLine {
    #[command(flatten)]
    arguments: PrepareArguments,
}

impl Prompts for std::slice::Iter<'_, &str> {
    fn secret(&mut self, _: &str) -> Result<Zeroizing<String>> {
        Ok(self.next().context("interrupted")?.to_string().into())
    }

    fn new_passphrase(&mut self) -> Result<Zeroizing<String>> {
        self.secret("")
    }
}

struct Laptop(tempfile::TempDir);

impl Laptop {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    /// `~` in the command line stands for the laptop's directory.
    fn run(&self, line: &str, typed: &[&str]) -> Result<Kit> {
        let words = format!("prepare {line}");
        let words = words.split(' ').map(|word| word.replace('~', self.0.path().to_str().unwrap()));
        let arguments = CommandLine::try_parse_from(words)?.arguments;
        let preparation = prepare(&arguments, &mut typed.iter())?;
        preparation.files.write(&arguments.directory)?;
        Ok(preparation.kit)
    }

    fn prepare_production(&self) -> Kit {
        let line = format!("~/prod {NEW} --load-balancer kms.example:443 --backups s3://b/a\"\\é");
        self.run(&line, &[PASSPHRASE, "STORAGE", "secret of the store"]).unwrap()
    }

    #[track_caller]
    fn assert_refused(&self, line: &str, typed: &[&str], reason: &str) {
        let entries_before = self.entries();
        let error = format!("{:#}", self.run(line, typed).err().expect(line));
        assert!(error.contains(reason), "{line}: {error}");
        assert_eq!(self.entries(), entries_before);
    }

    fn entries(&self) -> usize {
        fs::read_dir(self.0.path()).unwrap().count()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    fn open(&self, name: &str) -> MachineFolder {
        MachineFolder::read(&self.path(name), |_| Ok(PASSPHRASE.to_owned().into())).unwrap()
    }
}

#[test]
fn bad_input_writes_nothing_and_says_why() {
    let laptop = Laptop::new();
    for (more, reason) in [
        (",../etc", "DNS name"),
        (",a\"b", "DNS name"),
        (",-a", "DNS name"),
        (",", "DNS name"),
        (",10.0.0.256", "DNS name"),
        (",c.example:9471", "without a scheme or a port"),
        (",A.example", "a.example twice"),
        (",localhost", "cannot connect to localhost"),
        (" --load-balancer https://kms.example", "HOST:PORT"),
        (" --backups backups", "s3://BUCKET"),
        (" --backups /mnt/../etc", "expected a path"),
        (" --backups /mnt/%h", "expected a path"),
        (" --backups /home/backups", "in or above /home"),
        (" --backups /var", "in or above /var/"),
        (" --backups /mnt/backups --s3-region store", "need a bucket"),
        (" --backups s3://b --s3-endpoint http://s3.example", "https://"),
        (" --s3-endpoint https://s3.example", "need a bucket"),
        (" --replace ca", "cannot be used with"),
        ("", "interrupted"),
    ] {
        laptop.assert_refused(&format!("~/prod {NEW}{more}"), &[], reason);
    }
    laptop.assert_refused(&format!("~/prod {NEW}"), &["short"], "at least");
    laptop.assert_refused(&format!("~/no/prod {NEW}"), &[], "there is no directory");
    laptop.assert_refused(&format!("~ {NEW}"), &[], "never overwrites");
}

#[test]
fn a_failed_write_leaves_nothing() {
    let laptop = Laptop::new();
    let mut files = NewDirectory::default();
    files.add("file", "written");
    files.add("file/below", "cannot be written");
    files.write(&laptop.path("prod")).unwrap_err();
    assert_eq!(laptop.entries(), 0);
}

#[test]
fn the_kit_gives_a_new_machine_the_same_secrets_and_a_certificate_of_the_same_ca() {
    let laptop = Laptop::new();
    let first = laptop.prepare_production();
    laptop.run(&format!("~/next {KIT} --add-machine d.example"), &[PASSPHRASE]).unwrap();
    let added = laptop.open("next/machines/d.example");
    let names = ["d.example".into(), "kms.example".into()];
    verify(&added.certificate, &laptop.read("prod/admin/ca.pem"), &names).unwrap();
    let Role::Member(member) = &added.secrets.role else { panic!("not a member") };
    assert!(member.seal_file == first.member.seal_file);
    assert_eq!(added.secrets.variables["AWS_SECRET_ACCESS_KEY"].0, "secret of the store");
    assert!(added.config.contains(r#"copy_to = ["s3://b/a\"\\é"]"#));
    assert!(laptop.read("next/admin/aws-config").contains("= https://kms.example:443\n"));
    let config = Config::load(&laptop.path("next/machines/10.0.0.3/keystead.toml")).unwrap();
    assert_eq!(config.cluster.advertise.unwrap(), "10.0.0.3:9471");
    assert_eq!(config.cluster.seeds.len(), 4);
    assert_eq!(config.cluster.bootstrap_expect, None);
    assert!(config.cluster.heals);
}

#[test]
fn the_steps_for_a_new_machine_name_only_that_machine() {
    let line = "prepare next --kit kit --add-machine b.example".split(' ');
    let arguments = CommandLine::parse_from(line).arguments;
    let mut kit = Kit::generate(&"eu-central-1".parse().unwrap(), None).unwrap();
    kit.machines = vec!["a.example".into(), "b.example".into()];
    let steps = summary(&kit, kit.minimum_release(), &arguments).unwrap().join("\n");
    assert!(steps.contains("install b.example") && !steps.contains("a.example"), "{steps}");
    assert!(!steps.contains("--restore"));
}

#[test]
fn stray_spaces_do_not_change_the_passphrase_of_the_next_kit() {
    let laptop = Laptop::new();
    laptop.prepare_production();
    laptop.run(&format!("~/next {KIT}"), &[format!(" {PASSPHRASE}  ").as_str()]).unwrap();
    assert_eq!(laptop.open("next/machines/a.example").passphrase.as_str(), PASSPHRASE);
}

#[test]
fn only_the_passphrase_opens_an_intact_kit() {
    let laptop = Laptop::new();
    let member = laptop.prepare_production().member;
    for file in ["prod/recovery-kit.txt", "prod/machines/a.example/secrets.enc"] {
        let text = laptop.read(file);
        let encoded = text.split("-----").nth(2).unwrap().replace('\n', "");
        let visible = text + &String::from_utf8_lossy(&STANDARD.decode(encoded).unwrap());
        for secret in ["PRIVATE KEY", &member.seal_file.0, &member.administrator.secret.0] {
            assert!(!visible.contains(secret), "{file}");
        }
    }
    let line = format!("~/next {KIT}");
    laptop.assert_refused(&line, &["another passphrase"], "not the passphrase");
    laptop.assert_refused(
        "~/next --kit ~/prod/machines/a.example/secrets.enc",
        &[],
        "another kind",
    );
    let text = laptop.read("prod/recovery-kit.txt");
    let save = |text: &str| fs::write(laptop.path("prod/recovery-kit.txt"), text).unwrap();
    let mut lines = Vec::from_iter(text.lines());
    lines.remove(lines.len() - 5);
    save(&lines.join("\n"));
    laptop.assert_refused(&line, &[], "damaged or incomplete");
    save(&format!("\u{feff}{}", text.replace('\n', "\r\n  ")));
    laptop.run(&line, &[PASSPHRASE]).unwrap();
}

#[test]
fn each_secret_of_the_kit_can_be_replaced() {
    let laptop = Laptop::new();
    let old = laptop.prepare_production();
    let replaced = "--replace passphrase,admin-key,seal-file,ca,operator-ca --s3-credentials role";
    let typed = [PASSPHRASE, "the second passphrase", "AKIAAAAAAAAAAAAAAAAA", "secret"];
    let new = laptop.run(&format!("~/next {KIT} {replaced}"), &typed).unwrap();
    assert!(new.member.seal_file != old.member.seal_file);
    assert!(new.member.join_secret != old.member.join_secret);
    assert_ne!(new.ca(), old.ca());
    assert_eq!(old.history.changes_from(&new.history).reverted.len(), 3);
    assert!(new.history.changes_from(&old.history).reverted.is_empty());
    assert!(new.seal().unwrap().generated_ms.is_some());
    assert_ne!(new.operator_ca.certificate(), old.operator_ca.certificate());

    fs::write(laptop.path("secret"), [b'a'; 32]).unwrap();
    let line = "~/last --kit ~/next/recovery-kit.txt --seal-file ~/secret --join-secret ~/join";
    fs::write(laptop.path("join"), &old.member.join_secret.0).unwrap();
    let last = laptop.run(line, &typed[1..2]).unwrap();
    assert!(last.member.seal_file.0.starts_with("YWFhYWFh"));
    assert!(last.member.join_secret == old.member.join_secret);
    assert!(last.seal().unwrap().generated_ms.is_none());
    assert!(last.buckets.access_key.is_none());
    assert_eq!(last.member.administrator.id, typed[2]);
}

#[test]
fn an_option_of_an_earlier_run_can_be_removed() {
    let laptop = Laptop::new();
    let store = "--audit s3://a --s3-endpoint https://s3.example --s3-region store";
    let line = format!("~/prod {NEW} --load-balancer kms.example {store}");
    laptop.run(&line, &[PASSPHRASE, "STORAGE", "secret"]).unwrap();
    let remove = format!("~/next {KIT} --remove load-balancer,audit,s3-endpoint,s3-region");
    laptop.assert_refused(&format!("{remove} --audit s3://b"), &[PASSPHRASE], "or --remove audit");
    laptop.run(&remove, &[PASSPHRASE]).unwrap();
    let folder = laptop.open("next/machines/a.example");
    assert!(!folder.config.contains("s3") && folder.secrets.variables.is_empty());
    let ca = laptop.read("next/admin/ca.pem");
    verify(&folder.certificate, &ca, &["kms.example".into()]).unwrap_err();
    assert!(laptop.read("next/admin/aws-config").contains("= https://a.example:9470\n"));
    assert!(laptop.read("next/admin/machine-addresses").contains("\na.example 9470 9473\n"));
}

#[test]
fn the_kit_remembers_the_protocols_and_a_directory_for_backups() {
    let laptop = Laptop::new();
    let prepare = |name: &str, options: &str, host: &str| {
        laptop.run(&format!("~/{name} {options}"), &[PASSPHRASE]).unwrap();
        let folder = format!("{name}/machines/{host}");
        let config = Config::load(&laptop.path(&folder).join("keystead.toml")).unwrap();
        (config, laptop.open(&folder).secrets)
    };
    let options = format!("{NEW} --transit --kmip --backups /mnt/backups/");
    let (config, first) = prepare("prod", &options, "a.example");
    assert_eq!(config.kmip.unwrap().listen.port(), 5696);
    assert_eq!(config.shared["backup.copy_to"], "/mnt/backups");
    assert_eq!(config.shared["backup.archive_before_use"], "true");

    let (config, next) = prepare("next", &format!("{KIT} --remove kmip"), "a.example");
    assert!(config.transit.is_some() && config.kmip.is_none());
    assert!(!config.shared.contains_key("backup.archive_before_use"));
    assert_eq!(next.backup_directory.as_deref(), Some("/mnt/backups"));
    assert_eq!(first.history.changes_from(&next.history).reverted, ["transit or KMIP"]);

    let (config, drill) = prepare("drill", &format!("{KIT} --drill d.example"), "d.example");
    assert!(config.transit.is_none() && config.kmip.is_none() && drill.backup_directory.is_none());
}

#[test]
fn a_drill_knows_neither_the_members_nor_a_bucket_to_write_to() {
    let laptop = Laptop::new();
    let real = laptop.prepare_production();
    laptop.assert_refused(
        &format!("~/drill {KIT} --drill a.example"),
        &[PASSPHRASE],
        "is a member",
    );
    let line = format!("~/drill {KIT} --drill d.example --replace admin-key");
    laptop.assert_refused(&format!("{line},seal-file"), &[PASSPHRASE], "only admin-key");
    let drill = laptop.run(&line, &[PASSPHRASE, "AKIAAAAAAAAAAAAAAAAA", "secret"]).unwrap();
    assert!(laptop.read("drill/admin/aws-config").contains("AKIAAAAAAAAAAAAAAAAA"));
    assert_ne!(drill.ca(), real.ca());
    assert!(real.is_self_maintaining && !drill.is_self_maintaining);
    assert!(matches!(laptop.open("drill/machines/d.example").secrets.role, Role::Drill { .. }));
    let config = Config::load(&laptop.path("drill/machines/d.example/keystead.toml")).unwrap();
    assert!(config.cluster.seeds.is_empty() && config.backups.is_none());
    assert!(!laptop.path("drill/recovery-kit.txt").exists());
}

#[test]
fn own_certificates_are_checked_as_a_client_checks_them() {
    let laptop = Laptop::new();
    let save = |name: &str, text: &str| fs::write(laptop.path(name), text).unwrap();
    let ca = Authority::generate("own").unwrap();
    let own = ca.issue_for_node(&["a.example".into()]).unwrap();
    let line = "~/prod --region eu-central-1 --certificates ~ --machines a.example";
    save("ca.pem", Authority::generate("other").unwrap().certificate());
    save("a.example.crt", &format!("{}{}", own.key.0, own.certificate));
    save("a.example.key", &own.key.0);
    laptop.assert_refused(line, &[], "UnknownIssuer");
    save("ca.pem", ca.certificate());
    laptop.assert_refused(&format!("{line},b.example"), &[], "neither b.example.crt nor tls.crt");
    laptop.assert_refused(
        &format!("{line} --load-balancer kms.example"),
        &[],
        "it for kms.example",
    );
    laptop.run(line, &[PASSPHRASE]).unwrap();
    laptop.run(&format!("~/next {KIT}"), &[PASSPHRASE]).unwrap();
    assert_eq!(laptop.read("next/machines/a.example/tls.crt"), own.certificate);
}

#[test]
fn a_key_from_a_pfx_file_is_taken_and_a_ca_as_a_server_gets_a_sentence() {
    let laptop = Laptop::new();
    let ca = Authority::generate("own").unwrap();
    let own = ca.issue_for_node(&["a.example".into()]).unwrap();
    let line = "~/prod --region eu-central-1 --certificates ~ --machines a.example";
    let key = [b"Bag Attributes\n    friendlyName: M\xfcller\n", own.key.0.as_bytes()].concat();
    let self_signed = {
        let key = rcgen::KeyPair::from_pem(&own.key.0).unwrap();
        let mut parameters = rcgen::CertificateParams::new(["a.example".to_owned()]).unwrap();
        parameters.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        parameters.self_signed(&key).unwrap().pem()
    };
    fs::write(laptop.path("a.example.key"), key).unwrap();
    fs::write(laptop.path("a.example.crt"), &self_signed).unwrap();
    fs::write(laptop.path("ca.pem"), &self_signed).unwrap();
    laptop.assert_refused(line, &[], "basicConstraints=CA:FALSE");
    fs::write(laptop.path("a.example.crt"), &own.certificate).unwrap();
    fs::write(laptop.path("ca.pem"), ca.certificate()).unwrap();
    laptop.run(line, &[PASSPHRASE]).unwrap();
}

#[test]
fn a_folder_with_a_certificate_that_cannot_serve_is_refused() {
    let laptop = Laptop::new();
    let kit = laptop.prepare_production();
    let of_other_key = kit.certificate_for("a.example").unwrap().0.certificate;
    let mut expired = rcgen::CertificateParams::new(["a.example".to_owned()]).unwrap();
    expired.not_after = rcgen::date_time_ymd(2020, 1, 1);
    let expired = expired.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem();
    let folder = laptop.path("prod/machines/a.example");
    for (text, reason) in
        [(&*of_other_key, "does not match"), (&of_other_key[..99], "PEM"), (&expired, "expired")]
    {
        fs::write(folder.join("tls.crt"), text).unwrap();
        let error =
            MachineFolder::read(&folder, |_| Ok(PASSPHRASE.to_owned().into())).err().unwrap();
        assert!(format!("{error:#}").contains(reason), "{error:#}");
    }
}

#[test]
fn the_profile_of_a_reader_has_the_role_and_no_other_secret() {
    let laptop = Laptop::new();
    laptop.prepare_production();
    let kit = "--kit ~/prod/recovery-kit.txt";
    for (option, is_reader) in [("reader", true), ("operator", false)] {
        laptop.run(&format!("~/{option} {kit} --{option} Carol"), &[PASSPHRASE]).unwrap();
        let pem = laptop.read(&format!("{option}/operator.crt"));
        let der = crate::prepared::certificates::parse(pem.as_bytes()).unwrap().remove(0);
        let text = String::from_utf8_lossy(&der);
        assert!(text.contains("carol"));
        assert_eq!(text.contains(keystead_admin_api::READER_URI), is_reader);
        assert!(!laptop.read(&format!("{option}/aws-config")).contains("access_key"));
        assert!(laptop.path(option).join("machine-addresses").is_file());
        assert_eq!(fs::read_dir(laptop.path(option)).unwrap().count(), 7);
    }
    for (more, reason) in [
        ("--reader admin", "administrator's profile"),
        ("--reader 42", "such as carol"),
        ("--reader carol --replace ca", "cannot be used with"),
        ("--reader carol --add-machine d.example", "cannot be used with"),
        ("--reader carol --operator bob", "cannot be used with"),
    ] {
        laptop.assert_refused(&format!("~/next {kit} {more}"), &[PASSPHRASE], reason);
    }
    laptop.assert_refused(&format!("~/next {NEW} --reader carol"), &[], "cannot be used with");
}

#[test]
fn a_kit_needs_release_0_6_only_if_release_0_5_would_lose_a_part() {
    let mut kit = Laptop::new().prepare_production();
    for (renews, maintains, expected) in
        [(None, true, true), (Some(true), false, true), (None, false, false)]
    {
        (kit.renews, kit.is_self_maintaining) = (renews, maintains);
        assert_eq!(encrypted::Contents::needs_release_0_6(&kit), expected);
    }
    for (option, expected) in [
        ("--add-machine=d.example", false),
        ("--successor=add", true),
        ("--remove=previous-cas", true),
        ("--successor=use", true),
        ("--remove=previous-cas", false),
    ] {
        let line = CommandLine::try_parse_from(["prepare", "next", "--kit=kit", option]).unwrap();
        kit.apply(&line.arguments).unwrap();
        assert_eq!(encrypted::Contents::needs_release_0_6(&kit), expected, "{option}");
    }
}

#[test]
fn an_older_kit_or_release_does_not_undo_a_risk_option_silently() {
    let mut kit = Laptop::new().prepare_production();
    assert_eq!(kit.minimum_release(), "0.6.0");
    for option in ["--risk-forged-names", "--remove=risk-forged-names"] {
        let older = kit.history.clone();
        let line = CommandLine::try_parse_from(["prepare", "next", "--kit=kit", option]).unwrap();
        kit.apply(&line.arguments).unwrap();
        assert_eq!(older.changes_from(&kit.history).reverted, ["the --risk options"], "{option}");
        assert_eq!(kit.minimum_release(), "0.7.0");
    }
}

#[test]
fn only_a_cluster_that_begins_to_serve_kmip_gets_the_strict_archive() {
    for has_served_kmip in [false, true] {
        let mut kit = Laptop::new().prepare_production();
        kit.protocols.kmip = has_served_kmip;
        let line = CommandLine::try_parse_from(["prepare", "next", "--kit=kit", "--kmip"]).unwrap();
        kit.apply(&line.arguments).unwrap();
        assert_eq!(kit.archives_before_use, !has_served_kmip);
    }
}

/// Returns the kit and a machine's secrets from an archive of `tests/data`, and checks what all
/// releases have. The frozen certificates expire, so this reads only the encrypted files.
fn open_frozen(commit: &str) -> (Kit, MachineSecrets) {
    fn decrypt<T: encrypted::Contents>(laptop: &Laptop, name: &str) -> T {
        let path = laptop.path("prepared").join(name);
        let passphrase = "the passphrase of the archive".to_owned();
        encrypted::read::<T>(&path, |_| Ok(passphrase.into())).unwrap().contents
    }

    let laptop = Laptop::new();
    let mut tar = std::process::Command::new("tar");
    tar.arg("-xzf")
        .arg(format!("../../../tests/data/{commit}.tar.gz"))
        .arg("-C")
        .arg(laptop.0.path());
    assert!(tar.args(["prepared", "seal.key"]).status().unwrap().success());
    let kit: Kit = decrypt(&laptop, "prod/recovery-kit.txt");
    let seal_file = fs::read(laptop.path("seal.key")).unwrap();
    assert_eq!(STANDARD.decode(&kit.member.seal_file.0).unwrap(), seal_file);

    let machine: MachineSecrets = decrypt(&laptop, "prod/machines/localhost/secrets.enc");
    let Role::Member(member) = &machine.role else { panic!("not a member") };
    assert!(member.seal_file == kit.member.seal_file);
    assert!(member.join_secret == kit.member.join_secret);
    assert_eq!(machine.operator_ca, laptop.read("prepared/operators.pem"));
    assert_eq!(machine.variables["AWS_SECRET_ACCESS_KEY"].0, "secret of the store");

    let drill: MachineSecrets = decrypt(&laptop, "drill/machines/drill.example/secrets.enc");
    assert!(matches!(drill.role, Role::Drill { .. }));
    (kit, machine)
}

#[test]
fn the_kit_and_the_machine_secrets_of_release_0_5_open() {
    let (kit, machine) = open_frozen("7e81e49");
    assert!(!kit.is_self_maintaining);
    assert!(!encrypted::Contents::needs_release_0_6(&kit));
    assert!(kit.certificate_for("localhost").unwrap().1.is_none());
    assert!(machine.issuer.is_none());
}

#[test]
fn the_kit_and_the_machine_secrets_of_release_0_6_open() {
    let (kit, machine) = open_frozen("0d76c38");
    assert!(kit.is_self_maintaining);
    assert!(kit.certificate_for("localhost").unwrap().1.is_some());
    assert!(machine.issuer.is_some());
    assert_eq!(machine.machines, ["localhost"]);
}
