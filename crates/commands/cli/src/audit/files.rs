//! Answers searches and verifications from files, without a node.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use keystead_audit_api::{FOURTH_VERSION, Request, Search, Searched};
use keystead_audit_store::{self as store, Holdings, LineSource, Page, Query, Store, Verifier};
use serde_json::{Value, to_value};

use super::alias_in_files;
use super::people_in_files::PeopleInFiles;

const STEP_TIME: Duration = Duration::from_secs(3600);

pub struct Files {
    files: Vec<LineSource>,
    pub stores: Vec<Store>,
    /// With this, the first store can be verified.
    pub verifier: Option<Verifier>,
    /// By the key of a filter, so that an alias is resolved once for all pages.
    alias_targets: BTreeMap<Option<String>, Vec<String>>,
    people: PeopleInFiles,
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
            alias_targets: BTreeMap::new(),
            people: PeopleInFiles::default(),
        })
    }

    pub fn answer(&mut self, request: &Request) -> Result<Value> {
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

    fn search(&mut self, search: &Search, deadline: Instant) -> Result<Searched> {
        let Search { since, until, oldest_first, after, limit, .. } = *search;
        let filter = &search.filter;
        if !self.alias_targets.contains_key(&filter.key) {
            let targets = alias_in_files::resolve(filter, |query| self.page(query, deadline))?;
            self.alias_targets.insert(filter.key.clone(), targets);
        }
        let mut known = std::mem::take(&mut self.people);
        let people = known.select(filter, |query| self.page(query, deadline))?;
        self.people = known;
        let query = Query {
            conditions: filter.conditions(self.alias_targets[&filter.key].clone(), &people),
            since,
            until,
            oldest_first,
            after,
            limit,
        };
        let page = self.page(&query, deadline)?;
        Ok(Searched {
            page,
            version: FOURTH_VERSION,
            selection: people.description(),
            person: people.person_id(),
            ..Searched::default()
        })
    }

    fn page(&self, query: &Query, deadline: Instant) -> Result<Page> {
        let mut search = store::Search::new(query);
        let mut holdings = Holdings::default();
        self.files.iter().try_for_each(|file| search.add_file(file))?;
        for store in &self.stores {
            search.add_store(store);
            holdings.add("", store.holdings());
        }
        let mut page = search.finish(deadline);
        page.gaps.extend(holdings.missing(&[]).into_iter().map(|one| one.gap));
        Ok(Page::merge(query, vec![page]))
    }
}
