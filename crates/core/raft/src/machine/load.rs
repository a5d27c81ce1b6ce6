//! Loads the View from the column `state`, on all processors.
//!
//! Each thread takes the next rows from the store, decrypts them and parses them. The calling thread
//! adds them to the View in their order.

use std::ops::{Bound, RangeInclusive};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::{io, thread};

use keystead_state_machine::{
    LOAD_PHASES, ParsedRow, RowParser, UnreadableState, View, ViewLoader,
};
use parking_lot::Mutex;

use super::rows::read_position;
use super::{AppliedPosition, bundles};
use crate::codec::Codec;
use crate::traits::{Column, Order, Row, Store};

const ROWS_PER_SCAN: usize = 1024;
/// More threads would only wait for the one that reads.
const MAX_THREADS: usize = 8;

type ParsedRows = io::Result<Vec<ParsedRow>>;

/// Loads the applied position and the View.
///
/// # Errors
/// A row is damaged, is stored under the wrong row key, or was encrypted with another root key.
pub(super) fn load(store: &dyn Store, codec: &Codec) -> io::Result<(AppliedPosition, View)> {
    let position = read_position(store)?;
    let mut loader = ViewLoader::new(position.last_log_id.map_or(0, |log_id| log_id.index));
    for tags in LOAD_PHASES {
        load_phase(store, codec, tags, &mut loader)?;
    }
    Ok((position, loader.finish().map_err(unreadable)?))
}

fn load_phase(
    store: &dyn Store,
    codec: &Codec,
    tags: RangeInclusive<u8>,
    loader: &mut ViewLoader,
) -> io::Result<()> {
    let (order, in_order) = channel();
    let start = Bound::Included(vec![*tags.start()]);
    let end = Bound::Excluded(vec![tags.end().saturating_add(1)]);
    let scanner = Mutex::new(Scanner { store, start, end, order: Some(order) });
    let parser = loader.parser();
    let parse = || parse_rows(&scanner, codec, parser.clone());
    thread::scope(|scope| {
        if store.is_blocking() {
            for _ in 0..thread::available_parallelism().map_or(1, usize::from).min(MAX_THREADS) {
                thread::Builder::new().name("keystead-load".into()).spawn_scoped(scope, parse)?;
            }
        } else {
            parse();
        }
        for parsed in in_order {
            let rows = parsed.recv().map_err(io::Error::other)??;
            rows.into_iter().try_for_each(|row| loader.add(row)).map_err(unreadable)?;
        }
        Ok(())
    })
}

struct Scanner<'a> {
    store: &'a dyn Store,
    start: Bound<Vec<u8>>,
    end: Bound<Vec<u8>>,
    /// Tells the loader where each batch will arrive. `None` after the last batch.
    order: Option<Sender<Receiver<ParsedRows>>>,
}

impl Scanner<'_> {
    /// Returns `None` at the end of the rows, or if the loader has failed.
    fn next_batch(&mut self) -> Option<(io::Result<Vec<Row>>, Sender<ParsedRows>)> {
        let (done, parsed) = channel();
        self.order.as_ref()?.send(parsed).ok()?;
        let range = (self.start.clone(), self.end.clone());
        let rows = self.store.scan(Column::State, range, Order::Ascending, ROWS_PER_SCAN);
        match rows.as_ref().ok().and_then(|rows| rows.last()) {
            Some((last, _)) => self.start = Bound::Excluded(last.clone()),
            None => self.order = None,
        }
        Some((rows, done))
    }
}

fn parse_rows(scanner: &Mutex<Scanner<'_>>, codec: &Codec, mut parser: RowParser) {
    let next_batch = || scanner.lock().next_batch();
    while let Some((rows, done)) = next_batch() {
        // If the loader has failed, the next batch ends this thread.
        let _ = done.send(rows.and_then(|rows| parse_batch(rows, codec, &mut parser)));
    }
}

fn parse_batch(rows: Vec<Row>, codec: &Codec, parser: &mut RowParser) -> ParsedRows {
    let mut parsed = Vec::with_capacity(rows.len());
    for (key, sealed) in rows {
        let value = codec.decrypt_row(&key, &sealed)?;
        if bundles::is_bundle(&key) {
            for (key, value) in bundles::unpack(&key, &value)? {
                parsed.push(parser.parse(key, value).map_err(unreadable)?);
            }
        } else {
            parsed.push(parser.parse(key, value).map_err(unreadable)?);
        }
    }
    Ok(parsed)
}

fn unreadable(error: UnreadableState) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}
