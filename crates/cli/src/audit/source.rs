//! Where the commands for the audit trail get their records: from a node, or from files.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use clap::builder::Resettable;
use keystead_admin_api::client::{AdminClient, AdminClientError, IntoMessage};
use keystead_admin_api::proto::AuditRequest;
use keystead_audit_api::{Request, SEARCH_OPERATION, Search, Searched, TARGET_PREFIX};
use keystead_audit_store::{self as store, Gap, LineSource, Query, Store};
use keystead_aws_client::{Client, error_code};
use keystead_types::UnixMillis;
use serde::de::DeserializeOwned;

use crate::arguments::RegionArguments;
use crate::output::escape_controls;
use crate::secret::eprint_line;

const THROTTLED_ATTEMPTS: usize = 40;
const THROTTLED_DELAY: Duration = Duration::from_millis(250);
const NODE_OPTIONS: [&str; 3] = ["data_dir", "config", "address"];

#[derive(Args)]
#[command(next_help_heading = "Source")]
#[command(mut_arg("key", |key| key.requires(Resettable::Reset).help("With --address: PEM file with the operator's private key; else as --key-id")))]
pub struct SourceArguments {
    #[command(flatten)]
    pub region: RegionArguments,
    /// Ask this endpoint with AWS credentials, for the records of their account.
    #[arg(long, value_name = "URL", conflicts_with_all = NODE_OPTIONS)]
    endpoint_url: Option<String>,
}

#[derive(Args)]
pub struct FileArguments {
    /// Read a plain audit file of any release, also in gzip or zstd; may be repeated.
    #[arg(long = "file", value_name = "FILE", num_args = 1.., conflicts_with_all = NODE_OPTIONS, conflicts_with = "endpoint_url")]
    files: Vec<PathBuf>,
    /// Read the audit directory of a node, or a copy of it; may be repeated.
    #[arg(long = "directory", value_name = "DIR", conflicts_with_all = NODE_OPTIONS, conflicts_with = "endpoint_url")]
    directories: Vec<PathBuf>,
}

pub enum Source {
    /// The admin API of a node, and the Region to ask about.
    Operator(AdminClient, String),
    Account(Client),
    Files(Vec<LineSource>, Vec<Store>),
}

impl SourceArguments {
    /// Without options, and without a node on this machine, uses the endpoint of the environment.
    pub async fn connect(&self) -> Result<Source> {
        if self.endpoint_url.is_none() {
            let has_endpoint = ["AWS_ENDPOINT_URL_KMS", "AWS_ENDPOINT_URL"]
                .iter()
                .any(|name| std::env::var_os(name).is_some());
            match Source::operator(&self.region).await {
                Err(error)
                    if has_endpoint && self.region.is_default_node() && is_no_node(&error) =>
                {
                    eprint_line(
                        "No node runs here, so this shows only the account of the AWS credentials.",
                    );
                }
                connected => return connected,
            }
        }
        let client = Client::from_environment(self.endpoint_url.as_deref()).await?;
        let region = self.region.region_name();
        Ok(Source::Account(client.with_region(Some(&*region).filter(|name| !name.is_empty()))))
    }

    pub async fn open(
        &self,
        FileArguments { files, directories }: &FileArguments,
    ) -> Result<Source> {
        if files.is_empty() && directories.is_empty() {
            return self.connect().await;
        }
        let open_file = |path: &PathBuf| {
            let file =
                LineSource::open(path).with_context(|| format!("read {}", path.display()))?;
            ensure!(
                !file.is_foreign()?,
                "{} is no audit file with one record on each line",
                path.display()
            );
            Ok(file)
        };
        let open_store = |dir: &PathBuf| {
            Store::open_read_only(dir).with_context(|| format!("read {}", dir.display()))
        };
        let stores = directories.iter().map(open_store).collect::<Result<_>>()?;
        Ok(Source::Files(files.iter().map(open_file).collect::<Result<_>>()?, stores))
    }
}

fn is_no_node(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(AdminClientError::NoNode { .. }))
}

impl Source {
    pub async fn operator(region: &RegionArguments) -> Result<Self> {
        Ok(Self::Operator(region.connect().await?, region.region_name()))
    }

    pub async fn ask<T: DeserializeOwned>(&mut self, request: &Request) -> Result<T> {
        match self {
            Self::Operator(client, region) => {
                let request =
                    AuditRequest { region: region.clone(), json: serde_json::to_vec(request)? };
                Ok(serde_json::from_slice(&client.api().audit(request).await.into_message()?.json)?)
            }
            Self::Account(client) => {
                let (target, input) =
                    (format!("{TARGET_PREFIX}{SEARCH_OPERATION}"), serde_json::to_value(request)?);
                let mut attempts = 1;
                loop {
                    match client.call_service("cloudtrail", &target, &input).await {
                        Err(error)
                            if error_code(&error) == Some("ThrottlingException")
                                && attempts < THROTTLED_ATTEMPTS =>
                        {
                            attempts += 1;
                            tokio::time::sleep(THROTTLED_DELAY).await;
                        }
                        output => return Ok(serde_json::from_value(output?)?),
                    }
                }
            }
            Self::Files(..) => bail!("this needs a running node"),
        }
    }

    async fn page(&mut self, search: &Search) -> Result<Searched> {
        let Self::Files(files, stores) = self else {
            return self.ask(&Request::Search(search.clone())).await;
        };
        let Search { since, until, oldest_first, after, limit, .. } = *search;
        let query = Query {
            conditions: search.filter.conditions(Vec::new()),
            since,
            until,
            oldest_first,
            after,
            limit,
        };
        let mut search = store::Search::new(&query);
        files.iter().try_for_each(|file| search.add_file(file))?;
        stores.iter().for_each(|store| search.add_store(store));
        Ok(Searched {
            page: search.finish(Instant::now() + Duration::from_secs(3600)),
            failures: Vec::new(),
        })
    }

    /// Calls `visit` with each record, up to `limit` of them.
    pub async fn search(
        &mut self,
        mut search: Search,
        mut limit: usize,
        mut visit: impl FnMut(&str) -> Result<()>,
    ) -> Result<SearchEnd> {
        let mut end = SearchEnd::default();
        loop {
            search.limit = limit;
            let Searched { page, failures } = self.page(&search).await?;
            page.records.iter().try_for_each(|found| visit(found.line.trim()))?;
            for problem in failures.into_iter().chain(page.gaps.iter().map(describe_gap)) {
                if !end.problems.contains(&problem) {
                    end.problems.push(problem);
                }
            }
            (search.after, limit) = (page.next, limit.saturating_sub(page.records.len()));
            if page.next.is_none() || limit == 0 {
                return Ok(SearchEnd { has_more: page.next.is_some(), ..end });
            }
        }
    }
}

#[derive(Default)]
pub struct SearchEnd {
    pub has_more: bool,
    /// Why records may be missing.
    pub problems: Vec<String>,
}

impl SearchEnd {
    /// Fails if records may be missing. Call this after the output.
    pub fn require_complete(&self) -> Result<()> {
        self.problems.iter().for_each(|problem| eprint_line(&escape_controls(problem)));
        ensure!(self.problems.is_empty(), "the result may be incomplete, for the reasons above");
        Ok(())
    }
}

fn describe_gap(gap: &Gap) -> String {
    let time = |word, seconds: u64| match seconds {
        0 | u64::MAX => String::new(),
        _ => format!(" {word} {}", UnixMillis(seconds.saturating_mul(1000))),
    };
    let member = if gap.member.is_empty() {
        "the directory".to_owned()
    } else {
        format!("member {}", gap.member)
    };
    let (since, until) = (time("from", gap.since), time("to", gap.until));
    format!("{member} lacks records of its log `{}`{since}{until}: {}", gap.log.as_str(), gap.cause)
}
