//! Reads the objects of another KMIP server.

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use keystead_kmip_wire::codes::{Operation, Reason, result_status};
use keystead_kmip_wire::tags;
use keystead_kmip_wire::ttlv::{Item, Value};
use keystead_net::client_certificate::read_ca_certificates;
use keystead_net::tls::{load_certified_key, provider};
use keystead_net::trusted_cas;
use keystead_terminal::prompt::warn;
use rustls::pki_types::ServerName;
use rustls::sign::SingleCertAndKey;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

const TIMEOUT: Duration = Duration::from_secs(60);
const MAX_RESPONSE_BYTES: usize = 64 << 20;
const DEFAULT_PORT: u16 = 5696;
const TLS_ADVICE: &str = "the TLS handshake failed. The server needs ECDHE with GCM, which PyKMIP has \
                          only with a P-256 certificate, and its name as a Subject Alternative Name";
const PAGE_ITEMS: i32 = 1000;
const ON_LINE_AND_ARCHIVED: i32 = 3;
/// Offset Items is new in version 1.3.
const PAGING_MINOR: i32 = 3;
/// In seconds since 1970.
const YEAR_2100: i64 = 4_102_444_800;

/// The server has answered, and said no.
#[derive(Debug)]
pub(super) struct Refused(String);

impl std::fmt::Display for Refused {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Refused {}

pub(super) struct Source {
    stream: TlsStream<TcpStream>,
    minor: i32,
    ignores_offsets: bool,
    has_refused_mask: bool,
    /// The highest Located Items that the server has reported.
    pub located: usize,
}

impl Source {
    /// `identity` is a certificate and its key.
    pub async fn connect(
        address: &str,
        identity: (&Path, &Path),
        ca: Option<&Path>,
    ) -> Result<Self> {
        let address: http::uri::Authority =
            address.parse().context("--from-kmip takes HOST or HOST:PORT")?;
        let host = address.host().trim_matches(['[', ']']);
        let roots = ca.map_or_else(|| Ok(trusted_cas::from_system()), read_ca_certificates)?;
        let mut config = trusted_cas::client_config(roots)?;
        let identity = load_certified_key(identity.0, identity.1, &provider())?;
        config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(identity));
        config.alpn_protocols.clear();
        let name = ServerName::try_from(host.to_owned())?;
        let connecting = async {
            let stream =
                TcpStream::connect((host, address.port_u16().unwrap_or(DEFAULT_PORT))).await?;
            stream.set_nodelay(true)?;
            TlsConnector::from(Arc::new(config)).connect(name, stream).await.context(TLS_ADVICE)
        };
        let stream = timeout(TIMEOUT, connecting).await??;
        let mut source =
            Self { stream, minor: 1, ignores_offsets: false, has_refused_mask: false, located: 0 };
        source.minor = match source.call(Operation::DiscoverVersions, Vec::new()).await {
            Ok(versions) => {
                let number = |version: &Item, tag| version.value.child(tag)?.as_integer();
                let of_ours = versions
                    .iter()
                    .filter(|one| number(one, tags::PROTOCOL_VERSION_MAJOR) == Some(1));
                let minors = of_ours.filter_map(|one| number(one, tags::PROTOCOL_VERSION_MINOR));
                minors
                    .filter(|minor| *minor <= 4)
                    .max()
                    .context("the server has none of the versions 1.0 to 1.4")?
            }
            // Version 1.0 lacks this operation.
            Err(error) if error.is::<Refused>() => 0,
            Err(error) => return Err(error),
        };
        Ok(source)
    }

    /// Whether [`Self::identifiers`] can get past a limit that the server has for one response.
    pub fn has_paging(&self) -> bool {
        self.minor >= PAGING_MINOR && !self.ignores_offsets
    }

    /// Returns the identifiers of all objects that the certificate may see.
    pub async fn identifiers(&mut self) -> Result<Vec<String>> {
        // By default, Locate leaves out archived objects. A server without an archive may refuse the mask.
        let mut storage = Some(Item::integer(tags::STORAGE_STATUS_MASK, ON_LINE_AND_ARCHIVED));
        let mut page = match self.page_at(0, storage.clone()).await {
            Err(error) if error.is::<Refused>() => {
                if !std::mem::replace(&mut self.has_refused_mask, true) {
                    warn([format!(
                        "the list lacks archived objects, if the server has any: {error:#}"
                    )]);
                }
                Vec::new()
            }
            page => page?,
        };
        if page.is_empty() {
            storage = None;
            page = self.page_at(0, None).await?;
        }
        let mut all = Vec::new();
        let mut known = HashSet::new();
        let mut offset = 0;
        while !page.is_empty() {
            offset += i32::try_from(page.len())?;
            let before = all.len();
            all.extend(page.into_iter().filter(|id| known.insert(id.clone())));
            if !self.has_paging() {
                break;
            }
            // Eviden's server gives the first page for every offset.
            self.ignores_offsets = all.len() == before;
            page = match self.page_at(offset, storage.clone()).await {
                // A server that gives the count need not take an offset beyond it.
                Err(error) if error.is::<Refused>() && self.located == all.len() => break,
                page => page.with_context(|| {
                    format!("cannot read the list to its end, after {} objects", all.len())
                })?,
            };
        }
        Ok(all)
    }

    /// Returns an object that the server finds by its Initial Date, but leaves out of its list.
    ///
    /// A server without paging may cut its list, and need not say so. The `date` of a listed
    /// object divides them into three ranges. Unless all have that date, each range leaves room in
    /// its response for an unlisted one. A server that cannot search by date reveals nothing.
    pub async fn find_unlisted(&mut self, listed: &[String], date: i64) -> Option<String> {
        let listed: HashSet<&String> = listed.iter().collect();
        let before = [0, date.saturating_sub(1)];
        let after = [date.saturating_add(1), YEAR_2100];
        for range in [before, [date, date], after] {
            let found = match self.page(range.map(initial_date).into()).await {
                Ok(found) => found,
                Err(error) if error.is::<Refused>() => continue,
                // Some servers end the connection at a search that they do not know.
                Err(error) => {
                    warn([format!("cannot check whether the list is complete: {error:#}")]);
                    return None;
                }
            };
            if let Some(id) = found.into_iter().find(|id| !listed.contains(id)) {
                // A client may have made the object just now.
                let is_new = self.identifiers().await.is_ok_and(|present| present.contains(&id));
                if !is_new {
                    return Some(id);
                }
            }
        }
        None
    }

    /// Without paging, this asks for the whole list.
    async fn page_at(&mut self, offset: i32, storage: Option<Item>) -> Result<Vec<String>> {
        let mut fields = Vec::new();
        if self.has_paging() {
            fields.push(Item::integer(tags::MAXIMUM_ITEMS, PAGE_ITEMS));
            fields.push(Item::integer(tags::OFFSET_ITEMS, offset));
        } else if self.ignores_offsets {
            fields.push(Item::integer(tags::MAXIMUM_ITEMS, i32::MAX));
        }
        fields.extend(storage);
        self.page(fields).await
    }

    async fn page(&mut self, fields: Vec<Item>) -> Result<Vec<String>> {
        let page = self.call(Operation::Locate, fields).await?;
        let ids = page.iter().filter(|one| one.tag == tags::UNIQUE_IDENTIFIER);
        let located = page.iter().find(|field| field.tag == tags::LOCATED_ITEMS);
        let located = located.and_then(|field| usize::try_from(field.value.as_integer()?).ok());
        self.located = self.located.max(located.unwrap_or(0));
        let ids: Option<Vec<_>> = ids.map(|id| id.value.as_text().map(str::to_owned)).collect();
        ids.context("the server lists a Unique Identifier that is no text")
    }

    /// Returns the Attribute structures of an object.
    pub async fn attributes(&mut self, id: &str) -> Result<Vec<Item>> {
        let fields = self
            .call(Operation::GetAttributes, vec![Item::text(tags::UNIQUE_IDENTIFIER, id)])
            .await?;
        Ok(fields.into_iter().filter(|field| field.tag == tags::ATTRIBUTE).collect())
    }

    /// Returns the fields of the response to Get.
    pub async fn get(&mut self, id: &str) -> Result<Vec<Item>> {
        let fields =
            self.call(Operation::Get, vec![Item::text(tags::UNIQUE_IDENTIFIER, id)]).await?;
        ensure!(
            fields.contains(&Item::text(tags::UNIQUE_IDENTIFIER, id)),
            "the server has answered with another object"
        );
        Ok(fields)
    }

    async fn call(&mut self, operation: Operation, payload: Vec<Item>) -> Result<Vec<Item>> {
        let version = [
            Item::integer(tags::PROTOCOL_VERSION_MAJOR, 1),
            Item::integer(tags::PROTOCOL_VERSION_MINOR, self.minor),
        ];
        let header =
            [Item::structure(tags::PROTOCOL_VERSION, version), Item::integer(tags::BATCH_COUNT, 1)];
        let item = [
            Item::enumeration(tags::OPERATION, operation.code()),
            Item::structure(tags::REQUEST_PAYLOAD, payload),
        ];
        let request = [
            Item::structure(tags::REQUEST_HEADER, header),
            Item::structure(tags::BATCH_ITEM, item),
        ];
        let request = Item::structure(tags::REQUEST_MESSAGE, request).encode();
        let response = timeout(TIMEOUT, self.exchange(&request))
            .await
            .context("the server does not answer")??;
        let item =
            response.value.child(tags::BATCH_ITEM).context("the response has no Batch Item")?;
        if item.child(tags::RESULT_STATUS) != Some(&Value::Enumeration(result_status::SUCCESS)) {
            bail!(Refused(format!("the server refuses {}: {}", operation.name(), cause_of(item))));
        }
        let is_critical = |field: &Item| {
            field.tag == tags::MESSAGE_EXTENSION
                && field.value.child(tags::CRITICALITY_INDICATOR) == Some(&Value::Boolean(true))
        };
        if item.children().iter().any(is_critical) {
            bail!(Refused(format!(
                "the response to {} has a critical Message Extension",
                operation.name()
            )));
        }
        Ok(item
            .child(tags::RESPONSE_PAYLOAD)
            .map(|payload| payload.children().to_vec())
            .unwrap_or_default())
    }

    async fn exchange(&mut self, request: &[u8]) -> Result<Item> {
        self.stream.write_all(request).await?;
        self.stream.flush().await?;
        let mut header = [0; keystead_kmip_wire::HEADER_BYTES];
        self.stream
            .read_exact(&mut header)
            .await
            .context("the server has closed the connection")?;
        let [_, _, _, _, length @ ..] = header;
        let length = u32::from_be_bytes(length) as usize;
        ensure!(length <= MAX_RESPONSE_BYTES, "the response is not KMIP, or has over 64 MiB");
        let mut response = [&header[..], &vec![0; length]].concat();
        self.stream.read_exact(&mut response[header.len()..]).await?;
        Ok(Item::decode(&response)?)
    }
}

/// In a request of Locate, two of these attributes are the ends of a range.
fn initial_date(seconds: i64) -> Item {
    let name = Item::text(tags::ATTRIBUTE_NAME, "Initial Date");
    let value = Item::new(tags::ATTRIBUTE_VALUE, Value::DateTime(seconds));
    Item::structure(tags::ATTRIBUTE, [name, value])
}

/// Returns why a Batch Item has failed. Its Result Message is optional.
fn cause_of(item: &Value) -> String {
    let message = item.child(tags::RESULT_MESSAGE).and_then(Value::as_text);
    match (message, item.child(tags::RESULT_REASON).and_then(Value::as_enumeration)) {
        (Some(message), _) => message.to_owned(),
        (None, Some(code)) => Reason::from_code(code)
            .map_or_else(|| format!("Result Reason {code}"), |reason| reason.name().to_owned()),
        (None, None) => "no reason is given".to_owned(),
    }
}
