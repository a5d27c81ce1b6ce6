//! Reads from S3 the records that no member has. The replicated state has the hash of each chain's last
//! digest, and a digest has those of its log files and of the digest before it. So the bucket needs no
//! trust, and an object that was changed or removed becomes a gap.

use std::collections::{HashMap, VecDeque};
use std::io::{self, Read};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use flate2::read::GzDecoder;
use keystead_audit_store::{
    DISORDER_SECONDS, Extent, ExtentKind, Field, Gap, Missing, Page, Query, Redaction, Search,
    Span, Term, log_file_to_lines,
};
use keystead_crypto::digest::Sha256Prefix;
use keystead_object_store::{ErrorKind, Location, S3Location, Storage, StorageError};
use keystead_state_machine::View;
use keystead_state_machine::proto::{DeliveryRecord, DigestLink};
use keystead_types::{UnixMillis, lower_hex};
use parking_lot::{Mutex, MutexGuard};
use serde_json::Value;

/// How long one page reads, and how long it waits for one object.
const READ_TIME: Duration = Duration::from_secs(3);
const OBJECT_TIMEOUT: Duration = Duration::from_secs(5);
pub(crate) const MAX_OBJECT_BYTES: u64 = 32 << 20;
/// A search gives way to requests each time that it has unpacked so much.
const UNPACKED_CHUNK_BYTES: u64 = 32 << 10;
const MAX_CACHED_DIGESTS: usize = 200_000;
/// The next page usually begins within the last log files of this one.
const MAX_CACHED_FILES: usize = 3;

pub(crate) struct Delivered {
    location: S3Location,
    pub storage: Storage,
    cache: Mutex<Cache>,
}

/// By the hashes of the objects.
#[derive(Default)]
struct Cache {
    digests: HashMap<String, Arc<Digest>>,
    files: VecDeque<(String, Arc<Vec<u8>>)>,
}

struct Digest {
    time: u64,
    previous: Option<DigestLink>,
    files: Vec<(Span, DigestLink)>,
}

impl Delivered {
    pub fn new(location: S3Location) -> Self {
        let storage = Storage::open(&Location::S3(location.clone())).for_node();
        Self { location, storage, cache: Mutex::default() }
    }

    /// Adds to the members' page what S3 has of `missing`, and the rest as gaps. Without a redaction it
    /// reads only digests. Only a query with a start reads what has expired, which may be years.
    pub async fn complete(
        &self,
        mut page: Page,
        (query, redaction): (&Query, Option<Redaction>),
        (view, expiry): (&View, u64),
        missing: Vec<Missing>,
    ) -> Page {
        let (deadline, mut files) = (Instant::now() + READ_TIME, Vec::new());
        if query.after.is_none() && self.cache().digests.len() > MAX_CACHED_DIGESTS / 2 {
            // Earlier searches must leave this one room.
            self.cache().digests.clear();
        }
        let (period, mut outage) = (query.span_until(page.next), None);
        for missing in missing.into_iter().filter(|one| one.gap.span().overlaps(period)) {
            let gap = &missing.gap;
            let is_wanted = query.since.is_some() || !(gap.is_expired || gap.until < expiry);
            let Some((delivery, _)) = delivery_of(view, &missing).filter(|_| is_wanted) else {
                page.gaps.push(missing.gap);
                continue;
            };
            page.gaps.extend(undelivered(view, &missing));
            let wanted = Span {
                earliest: gap.since.max(period.earliest),
                latest: gap.until.min(period.latest),
            };
            for (_, last) in delivery.digests.iter().filter(|(account, _)| admits(query, account)) {
                let mut found = Vec::new();
                match self.list(last, wanted, (deadline, &mut outage), &mut found).await {
                    Ok(true) => {}
                    // The digests so far are in the cache, so the same page gets further next time.
                    Ok(false) => {
                        return Page {
                            next: Some(query.after.unwrap_or_default()),
                            ..Page::default()
                        };
                    }
                    Err(error) => page.gaps.push(unreadable(gap, gap.span(), &error)),
                }
                files.extend(found.into_iter().map(|(span, file)| (span, file, gap.clone())));
            }
        }
        let Some(redaction) = redaction else { return page };
        files.sort_by_key(|(span, ..)| query.start_of(*span));
        let first = files.first().map(|(span, ..)| query.start_of(*span));
        for (span, file, gap) in files {
            let start = query.start_of(span);
            if page.next.is_some_and(|next| next < start) {
                break;
            }
            let reached = start.end_of_previous_second();
            if Some(start) > first
                && reached > query.after
                && Instant::now() > deadline
                && outage.is_none()
            {
                return Page { next: reached, ..page };
            }
            match self.search_file(&file, (query.clone(), redaction), &mut outage).await {
                Ok(found) => page = Page::merge(query, vec![page, found]),
                Err(error) => page.gaps.push(unreadable(&gap, span, &error)),
            }
        }
        page
    }

    /// Walks a chain back, and collects the log files of a period. Returns whether it got to the end.
    async fn list(
        &self,
        last: &DigestLink,
        period: Span,
        (deadline, outage): (Instant, &mut Option<String>),
        files: &mut Vec<(Span, DigestLink)>,
    ) -> io::Result<bool> {
        let mut next = Some(last.clone());
        while let Some(link) = next {
            let cached = self.cache().digests.get(&link.hash).cloned();
            let is_new = cached.is_none();
            let digest = match cached {
                Some(digest) => digest,
                None => self.read_digest(&link, outage).await?,
            };
            if is_new && Instant::now() > deadline {
                return Ok(false);
            }
            files.extend(digest.files.iter().filter(|(span, _)| span.overlaps(period)).cloned());
            next = digest.previous.clone().filter(|_| digest.time >= period.earliest);
        }
        Ok(true)
    }

    async fn read_digest(
        &self,
        link: &DigestLink,
        outage: &mut Option<String>,
    ) -> io::Result<Arc<Digest>> {
        let json: Value = serde_json::from_slice(&unpack(link, &self.get(link, outage).await?)?)?;
        let time = |text: &Value| text.as_str()?.parse().ok().map(UnixMillis::seconds);
        let link_of = |object: &Value, hash: &Value| {
            Some(DigestLink {
                object: object.as_str()?.to_owned(),
                hash: hash.as_str()?.to_owned(),
            })
        };
        let files = json["logFiles"].as_array().into_iter().flatten().filter_map(|file| {
            let span = Span {
                earliest: time(&file["oldestEventTime"]).unwrap_or(0),
                latest: time(&file["newestEventTime"]).unwrap_or(u64::MAX),
            };
            Some((span, link_of(&file["s3Object"], &file["hashValue"])?))
        });
        let digest = Arc::new(Digest {
            time: time(&json["digestEndTime"]).unwrap_or(u64::MAX),
            previous: link_of(&json["previousDigestS3Object"], &json["previousDigestHashValue"]),
            files: files.collect(),
        });
        let digests = &mut self.cache().digests;
        if digests.len() >= MAX_CACHED_DIGESTS {
            digests.clear();
            let cause = outage.insert(
                "the period has too many digests; name an account, or use --file".to_owned(),
            );
            return Err(io::Error::other(cause.clone()));
        }
        digests.insert(link.hash.clone(), digest.clone());
        Ok(digest)
    }

    async fn search_file(
        &self,
        file: &DigestLink,
        (query, redaction): (Query, Redaction),
        outage: &mut Option<String>,
    ) -> io::Result<Page> {
        let cached = self
            .cache()
            .files
            .iter()
            .find(|(hash, _)| *hash == file.hash)
            .map(|(_, bytes)| bytes.clone());
        // A first page always asks the bucket, so that it notices a loss there.
        let gzipped = match cached.filter(|_| query.after.is_some()) {
            Some(bytes) => bytes,
            None => Arc::new(self.get(file, outage).await?),
        };
        let (link, bytes) = (file.clone(), gzipped.clone());
        let searching = keystead_background::spawn(move || {
            let (mut search, mut lines) =
                (Search::new(&query).with_redaction(redaction), Vec::new());
            log_file_to_lines(&unpack(&link, &bytes)?[..], &mut lines)?;
            search.add_lines(&lines);
            Ok::<_, io::Error>(search.finish(Instant::now()))
        });
        let page = searching.await??;
        let files = &mut self.cache().files;
        files.retain(|(hash, _)| *hash != file.hash);
        files.push_front((file.hash.clone(), gzipped));
        files.truncate(MAX_CACHED_FILES);
        Ok(page)
    }

    /// After a failure that is not about one object, `outage` spares the page further attempts.
    async fn get(&self, link: &DigestLink, outage: &mut Option<String>) -> io::Result<Vec<u8>> {
        if let Some(cause) = outage {
            return Err(io::Error::other(cause.clone()));
        }
        let name = link.object.strip_prefix(&self.location.prefix);
        let name = name.ok_or_else(|| io::Error::other("audit.deliver_to has changed"))?;
        let reading = self.storage.read(name, Some(MAX_OBJECT_BYTES));
        let read = tokio::time::timeout(OBJECT_TIMEOUT, reading).await;
        let error = match read {
            Ok(Ok(bytes)) => return Ok(bytes),
            Ok(Err(error)) => error,
            Err(_) => StorageError::new(ErrorKind::NoAnswer, "it does not answer"),
        };
        if !matches!(error.kind(), ErrorKind::Missing | ErrorKind::Unreadable) {
            *outage = Some(error.to_string());
        }
        Err(error.into())
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock()
    }
}

/// If S3 has some of the missing records, returns their tree's delivery and the numbers of all of them.
fn delivery_of<'v>(view: &'v View, missing: &Missing) -> Option<(&'v DeliveryRecord, Range<u64>)> {
    let (origin, numbers) = missing.records.as_ref()?;
    let delivery = view.audit().delivery(origin)?;
    let has_some = delivery.first < numbers.end && numbers.start < delivery.end;
    has_some.then(|| (delivery, numbers.clone()))
}

/// Returns the parts of a gap that S3 never got.
pub(crate) fn undelivered(view: &View, missing: &Missing) -> Vec<Gap> {
    let gap = &missing.gap;
    let Some((delivery, numbers)) = delivery_of(view, missing) else { return vec![gap.clone()] };
    let origin = &delivery.origin;
    // Records that retention has dropped have no extent.
    let part =
        |extent: Extent| Gap { extent: gap.extent.is_some().then_some(extent), ..gap.clone() };
    let mut parts = Vec::new();
    if numbers.start < delivery.first {
        let until = gap.until.min(delivery.since.saturating_add(DISORDER_SECONDS));
        parts.push(Gap { until, ..part(Extent::records(origin, numbers.start..delivery.first)) });
    }
    if numbers.end > delivery.end {
        let since = gap.since.max(delivery.until.saturating_sub(DISORDER_SECONDS));
        parts.push(Gap { since, ..part(Extent::records(origin, delivery.end..numbers.end)) });
    }
    let skipped = Span { earliest: delivery.skipped_since, latest: delivery.skipped_until };
    if gap.span().overlaps(skipped) {
        parts.push(Gap {
            since: gap.since.max(skipped.earliest),
            until: gap.until.min(skipped.latest),
            ..part(Extent::new(ExtentKind::Undelivered, origin, numbers, skipped))
        });
    }
    parts
}

fn unpack(link: &DigestLink, gzipped: &[u8]) -> io::Result<Vec<u8>> {
    let changed = || io::Error::other(format!("{} was changed", link.object));
    let mut decoder = GzDecoder::new(gzipped).take(MAX_OBJECT_BYTES);
    let (mut text, mut hash) = (Vec::new(), Sha256Prefix::new(&[]));
    loop {
        keystead_background::give_way();
        let mut chunk = decoder.by_ref().take(UNPACKED_CHUNK_BYTES);
        match chunk.read_to_end(&mut text).map_err(|_| changed())? {
            0 => break,
            length => hash.extend(&text[text.len() - length..]),
        }
    }
    if lower_hex(&hash.finish_with(&[])) != link.hash {
        return Err(changed());
    }
    Ok(text)
}

/// Returns whether the files of an account may have records for a query.
fn admits(query: &Query, account: &str) -> bool {
    !query
        .conditions
        .iter()
        .any(|terms| matches!(&terms[..], [Term(Field::Account, other)] if other != account))
}

fn unreadable(gap: &Gap, span: Span, error: &io::Error) -> Gap {
    let cause = format!("they were delivered to S3, but cannot be read there: {error}");
    Gap { since: span.earliest, until: span.latest, cause, extent: None, ..gap.clone() }
}
