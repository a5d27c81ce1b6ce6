use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_crypto::keyring::RootKey;
use keystead_crypto::seal::{Seal, SealKind, passphrase};
use keystead_raft::peer::join::{EarlierCluster, Greeting, JoinRequestError};
use keystead_types::{ClusterId, UnixMillis};
use tempfile::TempDir;

use super::*;
use crate::prepared::kit_history::{KitHistory, Setting, digest};
use crate::prepared::kit_seal::KitSeal;
use crate::prepared::machine_folder::{AccessKey, MachineSecrets};

fn administrator() -> AccessKey {
    AccessKey { id: "AKIAAAAAAAAAAAAAAAAA".into(), secret: Secret("s".repeat(40)) }
}

fn folder(prepared_ms: u64) -> MachineFolder {
    MachineFolder {
        config: "prepared".into(),
        certificate: format!("certificate {prepared_ms}"),
        passphrase: Zeroizing::default(),
        secrets: MachineSecrets {
            kit_id: "kit".into(),
            host: "a.example".into(),
            machines: vec!["a.example".into(), "b.example".into()],
            backup_directory: None,
            prepared_ms,
            is_from_kit: false,
            history: KitHistory::default(),
            seal: KitSeal { id: "file-0".into(), generated_ms: None },
            config_digest: digest(b"prepared"),
            node_ca: String::new(),
            issuer: None,
            tls_key: Secret(format!("key {prepared_ms}")),
            operator_ca: "operators".into(),
            s3_ca: None,
            variables: BTreeMap::from([("AWS_ACCESS_KEY_ID".into(), Secret("first".into()))]),
            role: Role::Member(MemberSecrets {
                seal_file: Secret(STANDARD.encode("seal")),
                join_secret: Secret("join".into()),
                account: "111122223333".into(),
                administrator: administrator(),
            }),
        },
    }
}

fn generated(config: &str, prepared_ms: u64) -> MachineFolder {
    let mut folder = MachineFolder { config: config.into(), ..folder(prepared_ms) };
    folder.secrets.config_digest = digest(config.as_bytes());
    folder
}

struct Disk {
    directory: TempDir,
    machine: Machine,
}

impl Disk {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let owner = directory.path().metadata().unwrap();
        let machine = Machine {
            config_dir: directory.path().into(),
            variables_file: directory.path().join("variables"),
            user: ServiceUser { uid: owner.uid(), gid: owner.gid() },
            has_data: false,
        };
        Self { directory, machine }
    }

    fn of_member() -> Self {
        let mut disk = Self::new();
        disk.install(&folder(1));
        disk.machine.has_data = true;
        disk
    }

    fn install(&self, folder: &MachineFolder) -> Plan<'_> {
        let plan = Plan::new(&self.machine, folder, &Options::default()).unwrap();
        plan.write().unwrap();
        plan
    }

    fn refusal(&self, folder: &MachineFolder) -> String {
        Plan::new(&self.machine, folder, &Options::default()).err().unwrap().to_string()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }
}

#[test]
fn the_first_installation_keeps_what_it_finds_also_if_it_is_interrupted() {
    let disk = Disk::new();
    disk.write("keystead.toml", "abc");
    disk.write("variables", "KEYSTEAD_LOG=debug");
    disk.install(&folder(1));
    fs::remove_file(disk.path("installed.json")).unwrap();
    disk.install(&folder(1));
    assert_eq!(disk.read("keystead.toml"), "prepared");
    assert_eq!(disk.read("keystead.toml.before-ba7816bf"), "abc");
    assert_eq!(disk.read("variables"), "KEYSTEAD_LOG=debug\nAWS_ACCESS_KEY_ID=\"first\"\n");
    let mode = |name| disk.path(name).metadata().unwrap().mode() & 0o777;
    assert_eq!(["seal.key", "join.secret", "tls.key"].map(mode), [0o400; 3]);
    assert_eq!(mode("variables"), 0o640);
}

#[test]
fn a_renewal_changes_only_the_certificate() {
    let disk = Disk::of_member();
    disk.write("keystead.toml", "edited");
    disk.write("variables", "AWS_ACCESS_KEY_ID=rotated");
    fs::remove_file(disk.path("seal.key")).unwrap();
    let plan = disk.install(&folder(2));
    assert!(!plan.needs_restart && plan.notes.is_empty());
    assert_eq!(disk.read("tls.crt"), "certificate 2");
    assert_eq!(disk.read("tls.key"), "key 2");
    assert_eq!(disk.read("keystead.toml"), "edited");
    assert_eq!(disk.read("variables"), "AWS_ACCESS_KEY_ID=rotated");
    assert!(!disk.path("seal.key").exists());
}

#[test]
fn secrets_that_the_user_has_put_there_are_saved() {
    let saved = |disk: &Disk, name: &str, text: &str| {
        let copy = format!("{name}.before-{}", &digest(text.as_bytes())[..8]);
        assert_eq!(disk.read(&copy), text);
        assert_eq!(disk.path(&copy).metadata().unwrap().mode() & 0o777, 0o400);
    };
    let disk = Disk::new();
    disk.write("variables", "AWS_ACCESS_KEY_ID=own");
    disk.install(&folder(1));
    saved(&disk, "variables", "AWS_ACCESS_KEY_ID=own");

    fs::remove_file(disk.path("tls.key")).unwrap();
    disk.write("tls.key", "own key");
    disk.write("tls.crt", "own certificate");
    assert!(disk.install(&folder(2)).notes[0].contains("The earlier tls.key"));
    saved(&disk, "tls.key", "own key");
    saved(&disk, "tls.crt", "own certificate");
    assert_eq!(disk.read("tls.key"), "key 2");
}

#[test]
fn new_settings_replace_only_a_configuration_that_was_not_edited() {
    let disk = Disk::of_member();
    assert!(disk.install(&generated("second", 2)).needs_restart);
    assert_eq!(disk.read("keystead.toml"), "second");
    assert_eq!(
        disk.read(&format!("keystead.toml.before-{}", &digest(b"prepared")[..8])),
        "prepared"
    );
    disk.write("keystead.toml", "edited");
    let plan = disk.install(&generated("third", 3));
    assert!(plan.notes[0].contains("keystead.toml.new"));
    assert_eq!(disk.read("keystead.toml"), "edited");
    assert_eq!(disk.read("keystead.toml.new"), "third");
}

#[test]
fn a_member_refuses_an_older_folder_and_that_of_another_node() {
    let disk = Disk::of_member();
    assert!(disk.refusal(&folder(0)).contains("has a newer one"));
    let mut other = folder(2);
    other.secrets.host = "b.example".into();
    assert!(disk.refusal(&other).contains("this machine is a.example"));
    other.secrets.kit_id = "another".into();
    assert!(disk.refusal(&other).contains("does not belong"));
}

/// Returns the folder of the first machine, with a valid configuration.
fn folder_for(machines: &[&str], prepared_ms: u64) -> MachineFolder {
    let host = machines[0];
    let config = format!(
        "region = 'eu-central-1'\ndata_dir = '/d'\naudit.directory = '/a'\nname = '{host}'\n\
         [cluster]\nadvertise = '{host}:1'\nseeds = {machines:?}\n"
    );
    let mut folder = generated(&config, prepared_ms);
    folder.secrets.host = host.into();
    folder.secrets.machines = machines.iter().map(ToString::to_string).collect();
    folder
}

#[test]
fn adopted_settings_are_no_edits_and_outlast_later_folders() {
    let disk = Disk::new();
    disk.install(&folder_for(&["a"], 1));
    let settings = BTreeMap::from([("transit.account".into(), "111122223333".into())]);
    let record = keystead_state_machine::proto::SetupRecord { settings, ..Default::default() };
    assert_eq!(adopt_settings(&disk.path(CONFIG_FILE), &record).unwrap(), ["transit.account"]);
    assert_eq!(disk.path(CONFIG_FILE).metadata().unwrap().mode() & 0o777, 0o644);
    assert!(!disk.install(&folder_for(&["a"], 2)).needs_restart);
    assert!(disk.install(&folder_for(&["a", "b"], 3)).needs_restart);
    let config = Config::load(&disk.path(CONFIG_FILE)).unwrap();
    assert!(config.transit.is_some());
    assert_eq!(config.cluster.seeds, ["a", "b"]);
}

#[test]
fn a_member_takes_an_unused_name_if_the_kit_has_dropped_its_own() {
    for edit in ["", "learner = true\n"] {
        let mut disk = Disk::new();
        disk.install(&folder_for(&["a", "b"], 1));
        disk.machine.has_data = true;
        disk.write(CONFIG_FILE, &(disk.read(CONFIG_FILE) + edit));
        for machines in [["c", "a"], ["b", "c"]] {
            assert!(disk.refusal(&folder_for(&machines, 2)).contains("To rename it"));
        }
        assert_eq!(disk.install(&folder_for(&["c", "d"], 2)).renamed_from(), Some("a"));
        let config = Config::load(&disk.path(CONFIG_FILE)).unwrap();
        assert_eq!(config.name, "c");
        assert_eq!(config.cluster.seeds, ["c", "d"]);
        assert_eq!(config.cluster.learner, !edit.is_empty());
        assert!(disk.refusal(&folder_for(&["a", "b"], 1)).contains("has a newer one"));
    }
}

#[test]
fn a_seal_file_is_never_overwritten() {
    let disk = Disk::new();
    disk.write("seal.key", "another");
    assert!(disk.refusal(&folder(1)).contains("seal.key differs"));
}

#[test]
fn a_cluster_is_created_only_if_every_other_machine_is_new() {
    let greeting = |is_member, earlier_cluster| {
        Ok(Greeting {
            name: "b".into(),
            is_member,
            instance_id: 1,
            earlier_cluster,
            setup: Vec::new(),
        })
    };
    let beside_new_machine = |other| {
        let greetings = [greeting(false, EarlierCluster::NotFound), other];
        let answers = greetings.map(|greeting| Answer { address: "b:9471".into(), greeting });
        other_machines::ensure_all_are_new(&answers)
    };
    beside_new_machine(greeting(false, EarlierCluster::NotFound)).unwrap();
    for (other, reason) in [
        (greeting(true, EarlierCluster::NotFound), "without --create"),
        (greeting(false, EarlierCluster::Found("backups".into())), "--restore"),
        (greeting(false, EarlierCluster::Searching), "still starting"),
        (Err(JoinRequestError::NoAnswer("timeout".into())), "does not answer"),
        (Err(JoinRequestError::SecretMismatch), "another cluster"),
    ] {
        assert!(beside_new_machine(other).unwrap_err().to_string().contains(reason), "{reason}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_creation_that_stops_halfway_leaves_no_cluster_and_can_be_repeated() {
    let disk = Disk::new();
    let paths = format!("data_dir = {:?}\naudit.path = {:?}", disk.path("data"), disk.path("log"));
    disk.write("config", &format!("region = 'eu-central-1'\n{paths}"));
    let config = Config::load(&disk.path("config")).unwrap();
    let mut cluster = NewCluster {
        account: "this fails after the database was written".into(),
        administrator: administrator(),
        passphrase: Secret("open sesame, please".into()),
    };
    cluster.create(&config).await.unwrap_err();
    assert!(disk.path("data/new-cluster.part/db").exists());
    assert!(!disk.path("data/db").exists());
    cluster.account = "111122223333".into();
    cluster.create(&config).await.unwrap();
    assert!(disk.path("data/db").exists());
    assert!(cluster.create(&config).await.unwrap_err().to_string().contains("already contains"));
}

#[test]
fn a_renewal_keeps_an_edit_that_was_made_in_the_first_folder() {
    let disk = Disk::new();
    let plan = disk.install(&MachineFolder { config: "edited".into(), ..folder(1) });
    assert!(plan.notes[0].contains("was edited"));
    disk.install(&folder(2));
    assert_eq!(disk.read("keystead.toml"), "edited");
}

#[test]
fn a_new_folder_from_an_older_kit_undoes_no_change() {
    let with_cas = |cas: &[u8]| {
        let mut folder = folder(2);
        cas.chunks(1).for_each(|ca| folder.secrets.history.record(Setting::OperatorCa, ca));
        folder
    };
    let disk = Disk::of_member();
    disk.install(&with_cas(b"a"));
    assert_eq!(
        disk.install(&with_cas(b"ab")).notes,
        ["This folder changes: the CA for operators."]
    );
    for older in [with_cas(b"a"), with_cas(b"acd")] {
        assert!(disk.refusal(&older).contains("undo the change of: the CA for operators"));
        let options = Options { accepts_older_kit: true, restore: None };
        assert!(Plan::new(&disk.machine, &older, &options).is_ok());
    }
    disk.install(&with_cas(b"aba"));
}

#[test]
fn only_an_unfinished_restore_is_resumed() {
    let from = |source: &str| Options {
        restore: Some(Restore { from: Some(source.into()) }),
        ..Options::default()
    };
    let mut disk = Disk::new();
    Plan::new(&disk.machine, &folder(1), &from("a")).unwrap().write().unwrap();
    disk.machine.has_data = true;
    assert!(Plan::new(&disk.machine, &folder(1), &from("b")).is_err());
    Plan::new(&disk.machine, &folder(1), &from("a")).unwrap().finish().unwrap();
    assert!(Plan::new(&disk.machine, &folder(1), &from("a")).is_err());
}

#[test]
fn only_regular_files_are_read() {
    let disk = Disk::new();
    std::os::unix::fs::symlink("other", disk.path("tls.key")).unwrap();
    assert!(disk.refusal(&folder(1)).contains("tls.key is a symbolic link"));
    Command::new("mkfifo").arg(disk.path("seal.key")).status().unwrap();
    assert!(disk.refusal(&folder(1)).contains("seal.key is not a regular file"));
}

#[test]
fn the_secrets_of_a_folder_are_compared_with_those_of_the_cluster() {
    let root = RootKey::generate().unwrap();
    let mut folder =
        MachineFolder { passphrase: "open sesame, please".to_owned().into(), ..folder(2) };
    let seals = [
        Seal::generate(SealKind::File).unwrap(),
        passphrase::create(&folder.passphrase).unwrap(),
        passphrase::create("another long passphrase").unwrap(),
    ];
    folder.secrets.seal = KitSeal { id: seals[0].id().into(), generated_ms: Some(5) };
    let roots = seals.map(|seal| seal.wrap(&root, ClusterId::new([1; 16])).unwrap());
    assert!(seals::compare(&folder, &roots).unwrap().contains("both open"));
    assert!(seals::compare(&folder, &roots[..1]).unwrap().contains("passphrase does not"));
    assert!(seals::compare(&folder, &roots[1..]).unwrap().contains("seal file does not"));
    seals::compare(&folder, &roots[2..]).unwrap_err();

    let seal = &folder.secrets.seal;
    assert!(!seal.may_be_removed(&roots, UnixMillis(6)));
    assert!(!seal.may_be_removed(&roots[1..], UnixMillis(4)));
    assert!(seal.may_be_removed(&roots[1..], UnixMillis(6)));

    let disk = Disk::of_member();
    fs::remove_file(disk.path("join.secret")).unwrap();
    disk.write("join.secret", "rotated");
    assert!(disk.install(&folder).notes[0].contains("join secret differs"));
}
