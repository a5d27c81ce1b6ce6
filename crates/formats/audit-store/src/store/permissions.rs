//! Finds files that would keep this process from opening a trail again.

use std::io;
use std::path::Path;

use rustix::fs::{Access, access};

use super::Store;
use crate::files::unless_missing;
use crate::import::PLAN_FILE;
use crate::log::LogName;
use crate::segment::SegmentFiles;

impl Store {
    /// Checks that this process may use what [`Self::open`] needs in `dir`. A command that ran as
    /// root may have left files there. The error names the file, and nothing is changed.
    pub fn check_permissions(dir: &Path) -> io::Result<()> {
        check_access(&dir.join(PLAN_FILE), Access::READ_OK)?;
        for log in LogName::ALL {
            let folder = dir.join(log.as_str());
            check_access(&folder, Access::READ_OK | Access::EXEC_OK)?;
            let segments = SegmentFiles::list(&folder)?;
            for segment in &segments {
                check_access(&segment.plain(), Access::READ_OK)?;
            }
            if let Some(last) = segments.last() {
                check_access(&last.journal(), Access::READ_OK)?;
            }
        }
        Ok(())
    }
}

/// A missing file passes.
fn check_access(file: &Path, wanted: Access) -> io::Result<()> {
    match unless_missing(access(file, wanted).map_err(io::Error::from)) {
        Ok(_) => Ok(()),
        Err(error) => Err(io::Error::new(error.kind(), format!("{}: {error}", file.display()))),
    }
}
