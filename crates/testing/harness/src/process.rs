//! A child process that can be signalled, killed and restarted.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};

const LOG_TAIL_LINES: usize = 20;
/// The unit of time in `/proc`, which is a hundredth of a second on every Linux.
const TICKS_PER_SECOND: f64 = 100.0;

/// A program that can be started repeatedly. Its output goes to files in its working directory.
pub struct Process {
    argv: Vec<OsString>,
    dir: PathBuf,
    child: Option<Child>,
}

impl Process {
    /// Prepares to run `argv` in `folder`, without starting the program.
    pub fn new(argv: Vec<OsString>, folder: &Path) -> Self {
        Self { argv, dir: folder.to_owned(), child: None }
    }

    /// Starts the program. Appends to the file `stderr` (the log), and overwrites `stdout`.
    pub fn start(&mut self) -> Result<()> {
        let (program, arguments) = self.argv.split_first().context("no program")?;
        let log = OpenOptions::new().create(true).append(true).open(self.log_path())?;
        let mut command = Command::new(program);
        command.args(arguments).current_dir(&self.dir);
        command.stdin(Stdio::null()).stdout(File::create(self.stdout_path())?).stderr(log);
        let started = command.spawn();
        self.child = Some(started.with_context(|| format!("start {}", program.display()))?);
        Ok(())
    }

    /// Kills the process with SIGKILL and waits until it has exited.
    pub fn kill(&mut self) -> Result<()> {
        if let Some(mut child) = self.child.take() {
            child.kill()?;
            child.wait()?;
        }
        Ok(())
    }

    /// Sends the process a signal. `name` has no `SIG` prefix.
    pub fn signal(&self, name: &str) -> Result<()> {
        // Use the shell's built-in `kill`, because not every system has the program.
        let mut shell = Command::new("sh");
        shell.args(["-c", r#"kill -s "$1" "$2""#, "sh", name, &self.child()?.id().to_string()]);
        ensure!(shell.status()?.success(), "SIG{name} could not be sent");
        Ok(())
    }

    /// Returns whether the process was started and not killed since. It may have exited.
    pub fn is_started(&self) -> bool {
        self.child.is_some()
    }

    pub fn is_alive(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| matches!(child.try_wait(), Ok(None)))
    }

    pub fn resident_bytes(&self) -> Result<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child()?.id()))?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let kibibytes = line.and_then(|line| line.trim().strip_suffix("kB")).context("no VmRSS")?;
        Ok(kibibytes.trim().parse::<u64>()? * 1024)
    }

    /// Returns the CPU time that the process has used since its start, in seconds.
    pub fn cpu_seconds(&self) -> Result<f64> {
        cpu_seconds(&self.child()?.id().to_string())
    }

    /// Returns the path of the standard error output, accumulated over all starts.
    pub fn log_path(&self) -> PathBuf {
        self.dir.join("stderr")
    }

    /// Returns the standard output since the last start.
    pub fn read_stdout(&self) -> String {
        fs::read_to_string(self.stdout_path()).unwrap_or_default()
    }

    /// Returns the log lines that report a panic.
    pub fn panics(&self) -> Result<Vec<String>> {
        self.grep_log("panicked at")
    }

    pub fn grep_log(&self, text: &str) -> Result<Vec<String>> {
        let log = fs::read(self.log_path())?;
        let log = String::from_utf8_lossy(&log);
        Ok(log.lines().filter(|line| line.contains(text)).map(str::to_owned).collect())
    }

    pub fn log_tail(&self) -> String {
        let log = fs::read(self.log_path()).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n")
    }

    fn child(&self) -> Result<&Child> {
        self.child.as_ref().context("the process does not run")
    }

    fn stdout_path(&self) -> PathBuf {
        self.dir.join("stdout")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // If the process cannot be killed, nothing more can be done.
        let _ = self.kill();
    }
}

pub fn own_cpu_seconds() -> Result<f64> {
    cpu_seconds("self")
}

/// Returns the machine's idle CPU time, including I/O wait, in seconds.
pub fn idle_cpu_seconds() -> Result<f64> {
    let stat = fs::read_to_string("/proc/stat")?;
    // This line sums all CPUs. Its fields are user, nice, system, idle and I/O wait.
    let total = stat.strip_prefix("cpu ").context("no processors in /proc")?;
    two_tick_fields_as_seconds(total, 3)
}

fn cpu_seconds(process: &str) -> Result<f64> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat"))?;
    // Field 2, in parentheses, may contain spaces. User and system time are fields 14 and 15.
    let (_, rest) = stat.rsplit_once(')').context("no name in /proc")?;
    two_tick_fields_as_seconds(rest, 11)
}

/// Skips `skipped` fields and returns the sum of the next two, converted to seconds.
fn two_tick_fields_as_seconds(fields: &str, skipped: usize) -> Result<f64> {
    let ticks = fields.split_whitespace().skip(skipped).take(2).map(str::parse::<u64>);
    Ok(ticks.sum::<Result<u64, _>>()? as f64 / TICKS_PER_SECOND)
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    fn shell(script: &str, folder: &Path) -> Process {
        Process::new(["sh", "-c", script].map(OsString::from).into(), folder)
    }

    #[test]
    fn restart_appends_to_stderr_and_replaces_stdout() {
        let folder = tempfile::tempdir().unwrap();
        let mut process =
            shell("echo told; echo logged >&2; kill -s STOP $$; exit 3", folder.path());
        for start in 1..=2 {
            process.start().unwrap();
            while process.log_tail().lines().count() < start {}
            assert!(process.is_alive(), "it waits to be continued");
            assert_eq!(process.read_stdout(), "told\n");
            assert!(process.resident_bytes().unwrap() > 0);
            process.kill().unwrap();
            assert!(!process.is_alive());
        }
        assert_eq!(process.log_tail(), "logged\nlogged");
        assert!(process.signal("CONT").is_err(), "nobody is there");
    }

    #[test]
    fn cpu_time_grows_while_the_process_is_busy() {
        let folder = tempfile::tempdir().unwrap();
        let mut process = shell("while :; do :; done", folder.path());
        process.start().unwrap();
        let (start, own) = (Instant::now(), own_cpu_seconds().unwrap());
        while process.cpu_seconds().unwrap() < 0.05 || own_cpu_seconds().unwrap() < own + 0.05 {
            assert!(start.elapsed() < Duration::from_secs(60), "no time is counted");
        }
    }

    #[test]
    fn drop_kills_the_process() {
        let folder = tempfile::tempdir().unwrap();
        let mut process = shell("exec sleep 1000", folder.path());
        process.start().unwrap();
        let proc = PathBuf::from(format!("/proc/{}", process.child().unwrap().id()));
        process.signal("STOP").unwrap();
        assert!(proc.exists());
        drop(process);
        assert!(!proc.exists());
    }
}
