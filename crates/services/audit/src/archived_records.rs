//! The records of changes that a restore finds in an archive. They wait in a temporary file until the
//! operator has confirmed the restore.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Seek, Write};

use keystead_audit_store::{ChangeId, LogName};
use keystead_state_machine::View;
use keystead_state_machine::proto::ChangeRecord;

use crate::change::{change_id, change_line};
use crate::trail::AuditTrail;

const BATCH_BYTES: usize = 256 << 10;

pub struct ArchivedRecords {
    /// The number of each record, and then its line. A failure gives the file's space back.
    file: io::Result<BufWriter<File>>,
    stream: u64,
}

impl ArchivedRecords {
    pub fn new(file: io::Result<File>) -> Self {
        Self { file: file.map(BufWriter::new), stream: 0 }
    }

    pub fn push(&mut self, view: &View, change: &ChangeRecord) {
        let Ok(file) = &mut self.file else { return };
        let line = change_line(view, change);
        self.stream = change_id(view, change.number).stream;
        if !line.is_empty()
            && let Err(error) =
                file.write_all(&change.number.to_be_bytes()).and_then(|()| file.write_all(&line))
        {
            self.file = Err(error);
        }
    }

    pub fn failure(&self) -> Option<&io::Error> {
        self.file.as_ref().err()
    }

    /// Adds the records up to the number `through` that the trail lacks. Shippers
    /// and S3 have had them from the original cluster, so only searches get them.
    pub fn add_to(self, trail: &AuditTrail, through: u64) -> io::Result<()> {
        let Some(store) = trail.store() else { return Ok(()) };
        let (log, mut file) = (store.log(LogName::Changes), self.file?.into_inner()?);
        file.rewind()?;
        let (mut file, mut lines) = (BufReader::new(file), Vec::new());
        let (mut last, mut number) = (log.last_change(), [0; 8]);
        while !file.fill_buf()?.is_empty() {
            file.read_exact(&mut number)?;
            let id = ChangeId { stream: self.stream, number: u64::from_be_bytes(number) };
            if id.number <= through && id.is_after(last) {
                file.read_until(b'\n', &mut lines)?;
                last = Some(id);
            } else {
                file.skip_until(b'\n')?;
            }
            if lines.len() >= BATCH_BYTES {
                log.append(&std::mem::take(&mut lines), last)?;
                // This closes the files of full segments.
                store.checkpoint(false)?;
            }
        }
        log.append(&lines, last)
    }
}
