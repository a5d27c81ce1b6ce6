//! Answers searches and verifications from files, without a node.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use keystead_audit_api::{Request, SECOND_VERSION, Search, Searched};
use keystead_audit_store::{self as store, Holdings, LineSource, Page, Query, Store, Verifier};
use serde_json::{Value, to_value};

const STEP_TIME: Duration = Duration::from_secs(3600);

pub struct Files {
    files: Vec<LineSource>,
    pub stores: Vec<Store>,
    /// With this, the first store can be verified.
    pub verifier: Option<Verifier>,
}

impl Files {
    pub fn open(files: &[PathBuf], directories: &[PathBuf]) -> Result<Self> {
        let read = |path: &Path| format!("read {}", path.display());
        let open_file = |path: &PathBuf| {
            let file = LineSource::open(path).with_context(|| read(path))?;
            ensure!(
                !file.is_foreign()?,
                "{} is no audit file: it has neither a record on each line nor the array `Records`",
                path.display()
            );
            Ok(file)
        };
        let stores =
            directories.iter().map(|dir| Store::open_read_only(dir).with_context(|| read(dir)));
        Ok(Self {
            stores: stores.collect::<Result<_>>()?,
            files: files.iter().map(open_file).collect::<Result<_>>()?,
            verifier: None,
        })
    }

    pub fn answer(&self, request: &Request) -> Result<Value> {
        let deadline = Instant::now() + STEP_TIME;
        Ok(match (request, self.stores.first().zip(self.verifier.as_ref())) {
            (Request::Search(search), _) => to_value(self.search(search, deadline)?),
            (Request::Verify { progress, checkpoints, .. }, Some((store, verifier))) => {
                let anchors = Vec::from_iter(
                    checkpoints.iter().filter_map(|note| verifier.open_checkpoint(note)),
                );
                to_value(store.verify((verifier, &anchors), progress.clone(), deadline)?)
            }
            (Request::VerifyInherited { trail, progress, .. }, Some((store, verifier))) => {
                to_value(store.verify_inherited(
                    trail,
                    (verifier, &[]),
                    (progress.clone(), deadline),
                )?)
            }
            _ => bail!("this needs a running node"),
        }?)
    }

    fn search(&self, search: &Search, deadline: Instant) -> Result<Searched> {
        let Search { since, until, oldest_first, after, limit, .. } = *search;
        let query = Query {
            conditions: search.filter.conditions(Vec::new()),
            since,
            until,
            oldest_first,
            after,
            limit,
        };
        let (mut search, mut holdings) = (store::Search::new(&query), Holdings::default());
        self.files.iter().try_for_each(|file| search.add_file(file))?;
        for store in &self.stores {
            search.add_store(store);
            holdings.add("", store.holdings());
        }
        let mut page = search.finish(deadline);
        page.gaps.extend(holdings.missing(&[]).into_iter().map(|one| one.gap));
        Ok(Searched {
            page: Page::merge(&query, vec![page]),
            version: SECOND_VERSION,
            ..Searched::default()
        })
    }
}
