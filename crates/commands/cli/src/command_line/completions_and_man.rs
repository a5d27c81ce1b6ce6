//! `keystead completions` and `keystead man-pages`: generate shell completions and man pages.

use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use clap::{Args, Command};
use clap_complete::Shell;
use rustix::fs::Mode;

use super::spellings::MOVED;

/// Arguments of `keystead completions`.
#[derive(Args)]
pub struct CompletionsArguments {
    /// Shell to print the script for.
    shell: Shell,
}

/// Arguments of `keystead man-pages`.
#[derive(Args)]
pub struct ManPagesArguments {
    /// Directory for the pages, such as /usr/local/share/man/man1.
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

pub fn print_completions(arguments: &CompletionsArguments, mut program: Command) -> Result<()> {
    // Generate into a buffer, because `clap_complete` panics on write errors such as a closed pipe.
    let mut script = Vec::new();
    clap_complete::generate(arguments.shell, &mut program, "keystead", &mut script);
    Ok(std::io::stdout().write_all(&script)?)
}

pub fn write_man_pages(
    ManPagesArguments { folder }: &ManPagesArguments,
    program: Command,
) -> Result<()> {
    // Man pages must be readable by all users.
    rustix::process::umask(Mode::WGRP | Mode::WOTH);
    std::fs::create_dir_all(folder)
        .and_then(|()| clap_mangen::generate_to(program.clone(), folder))
        .and_then(|()| write_pointers(folder, &program))
        .with_context(|| format!("write man pages to {}", folder.display()))
}

/// Lets `man` find a command by its earlier name.
fn write_pointers(folder: &Path, program: &Command) -> std::io::Result<()> {
    let file = |path: &str| folder.join(format!("keystead-{}.1", path.replace(' ', "-")));
    for (earlier, present) in
        MOVED.iter().filter(|(earlier, _)| program.find_subcommand(earlier).is_none())
    {
        std::fs::copy(file(present), file(earlier))?;
        for inner in program.find_subcommand(present).into_iter().flat_map(Command::get_subcommands)
        {
            let name = inner.get_name();
            std::fs::copy(file(&format!("{present} {name}")), file(&format!("{earlier} {name}")))?;
        }
    }
    Ok(())
}
