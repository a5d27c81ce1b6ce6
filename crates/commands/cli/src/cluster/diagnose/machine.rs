//! Describes a node's machine and the owners and sizes of its files, without opening those files.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use keystead_config::Config;
use serde_json::{Value, json};

/// The maximum number of files listed per directory.
const MAX_FILES: usize = 200;

/// Describes the operating system, processors, memory and clock.
pub fn system_info() -> Value {
    let after = |file: &str, start: &str| {
        let text = fs::read_to_string(file).ok()?;
        let rest = text.lines().find_map(|line| line.strip_prefix(start))?;
        Some(rest.trim_matches([' ', '\t', ':', '"']).to_owned())
    };
    json!({
        "Time": keystead_aws_client::now().to_string(),
        "System": after("/etc/os-release", "PRETTY_NAME="),
        "Kernel": after("/proc/sys/kernel/osrelease", ""),
        "Architecture": std::env::consts::ARCH,
        "Processor": after("/proc/cpuinfo", "model name"),
        "Cores": std::thread::available_parallelism().ok(),
        "Load": after("/proc/loadavg", ""),
        "Memory": after("/proc/meminfo", "MemTotal"),
        "AvailableMemory": after("/proc/meminfo", "MemAvailable"),
        "Swap": after("/proc/meminfo", "SwapTotal"),
    })
}

/// Describes the configured files and the contents of the data and backup directories, a line each.
pub fn describe_files(config: &Config) -> Vec<String> {
    let mut paths = Vec::from_iter(config.audit.plain_file.clone());
    paths.extend(config.audit.directories(&config.data_dir).into_iter().take(1));
    paths.extend(config.seals.files.iter().chain(&config.cluster.join_secret_file).cloned());
    paths.extend(config.tls.iter().flat_map(|(chain, key)| [chain.clone(), key.clone()]));
    let backups = config.backups.iter().map(|backups| &backups.dir);
    for folder in backups.chain([&config.data_dir]) {
        paths.push(folder.clone());
        paths.extend(
            list_directory(folder)
                .iter()
                .flat_map(|path| [vec![path.clone()], list_directory(path)].concat()),
        );
    }
    paths.iter().map(|path| describe_file(path)).collect()
}

fn list_directory(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten().take(MAX_FILES);
    let mut paths: Vec<_> = entries.map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

fn describe_file(path: &Path) -> String {
    let name = path.display();
    match fs::metadata(path) {
        Ok(file) => {
            let (mode, user, group) = (file.mode() & 0o7777, file.uid(), file.gid());
            format!("{name}: mode {mode:04o}, owner {user}:{group}, {} bytes", file.len())
        }
        Err(error) => format!("{name}: {error}"),
    }
}
