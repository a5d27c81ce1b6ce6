//! Prints the effect of each hook, for `tests/profiles.rs`.

use std::io::{self, Write};

use keystead_test_hooks as hooks;

fn main() -> io::Result<()> {
    let clocks = (hooks::shift_clock(0), hooks::skew_clock(0), hooks::trend_uptime());
    let settings = (hooks::max_cluster_version(), hooks::snapshot_threshold());
    writeln!(io::stdout(), "{clocks:?} {settings:?} {}", hooks::logs_tls_keys())?;
    let panics = std::panic::catch_unwind(|| hooks::panic_point("Example")).is_err();
    let faults = (hooks::has_task_faults(), panics, hooks::task_hangs("Example"));
    writeln!(io::stdout(), "{faults:?} {:?}", hooks::supervisor_time("Example"))?;
    hooks::crash_point("example");
    writeln!(io::stdout(), "survived")
}
