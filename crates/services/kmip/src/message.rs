//! Reads a request message, runs the items of its batch in order, and writes the response.

use keystead_kmip_wire::codes::{Operation, Reason, result_status};
use keystead_kmip_wire::ttlv::{Item, Type, Value};
use keystead_kmip_wire::{HEADER_BYTES, tags};
use keystead_region::clock;
use keystead_stored_keys::Scope;

use crate::bookmarks::Bookmarks;
use crate::fault::Fault;
use crate::fields::Fields;
use crate::operations::{self, Call};

pub const MAX_REQUEST_BYTES: usize = 64 * 1024;
const MAX_RESPONSE_BYTES: usize = 1024 * 1024;
const MAX_BATCH_ITEMS: usize = 100;
const MAX_ITEM_ID_BYTES: usize = 128;
/// The size of a response without items.
const RESPONSE_FRAME_BYTES: usize = 88;
/// The response to a change has at most so many bytes, besides what it repeats of the request.
const CHANGE_RESPONSE_BYTES: usize = 160;

const LATEST_MINOR: i32 = operations::MINOR_VERSIONS[0];
const CONTINUE: u32 = 1;
const STOP: u32 = 2;
const UNDO: u32 = 3;

pub struct Answer {
    pub response: Vec<u8>,
    /// Whether the client is no longer known, so that its connection must end.
    pub ends_connection: bool,
    /// Whether an item has ended in General Failure, which another node may not have.
    pub has_general_failure: bool,
}

/// Returns the length of the request message that begins with these bytes.
pub fn request_length(header: [u8; HEADER_BYTES]) -> Result<usize, Fault> {
    let [first, second, third, kind, length @ ..] = header;
    if u32::from_be_bytes([0, first, second, third]) != tags::REQUEST_MESSAGE
        || kind != Type::Structure as u8
    {
        let text =
            "This is not a Request Message in TTLV. Keystead does not serve KMIP over HTTPS.";
        return Err(Fault::new(Reason::InvalidMessage, text));
    }
    let length = (u32::from_be_bytes(length) as usize).saturating_add(HEADER_BYTES);
    if length > MAX_REQUEST_BYTES {
        let text = format!("A request has at most {} KiB.", MAX_REQUEST_BYTES / 1024);
        return Err(Fault::new(Reason::InvalidMessage, text));
    }
    Ok(length)
}

/// Returns the response that refuses a whole request. It repeats the version and the first item, if
/// the request can be read: some clients show the reason only then.
pub fn refusal(request: &[u8], fault: &Fault) -> Vec<u8> {
    let request = Item::decode(request).map_or(Value::Structure(Vec::new()), |item| item.value);
    let version = request.child(tags::REQUEST_HEADER).and_then(version_of);
    let minor = version.filter(|version| is_served(*version)).map_or(0, |(_, minor)| minor);
    let first = request.child(tags::BATCH_ITEM).map(ItemHead::of).unwrap_or_default();
    response(minor, vec![first.response(Err(fault))])
}

/// Answers one request message. `scope` returns a new scope of the client for each item of the batch.
/// The future must be polled to its end, like that of `Kms::invoke`.
pub async fn answer<'a>(
    request: &[u8],
    bookmarks: &Bookmarks,
    scope: &(dyn Fn() -> Scope<'a> + Sync),
) -> Answer {
    let Request { minor, mut room, continues_after_error, items } = match Request::read(request) {
        Ok(request) => request,
        Err(fault) => {
            let fault = scope().record_failure("Unknown", fault).await;
            count("Unknown", Some(&fault));
            let ends_connection = fault.reason == Reason::AuthenticationNotSuccessful;
            let has_general_failure = fault.reason == Reason::GeneralFailure;
            let response = refusal(request, &fault);
            return Answer { response, ends_connection, has_general_failure };
        }
    };
    let (mut placeholder, mut responses, mut ends_connection) = (None, Vec::new(), false);
    let mut has_general_failure = false;
    for item in items {
        let (head, scope) = (ItemHead::of(&item.value), scope());
        let now = scope.now().seconds().cast_signed();
        let mut call =
            Call { scope: &scope, bookmarks, minor, now, placeholder: placeholder.take() };
        let name = head.operation().map_or("Unknown", Operation::name);
        let mut result = run_item(&mut call, &head, item, room).await;
        // The next item must not act on an older object in place of the one that was not made.
        let was_to_create = head.operation().is_some_and(operations::is_creation);
        placeholder = call.placeholder.filter(|_| result.is_ok() || !was_to_create);
        if let Err(fault) = result {
            result = Err(scope.record_failure(name, fault).await);
        }
        count(name, result.as_ref().err());
        let reason = result.as_ref().err().map(|fault| fault.reason);
        let (item, size) = match result {
            Ok(sized) => sized,
            Err(fault) => with_size(head.response(Err(&fault))),
        };
        room = room.saturating_sub(size);
        responses.push(item);
        has_general_failure |= reason == Some(Reason::GeneralFailure);
        ends_connection = reason == Some(Reason::AuthenticationNotSuccessful);
        if ends_connection || (reason.is_some() && !continues_after_error) {
            break;
        }
    }
    Answer { response: response(minor, responses), ends_connection, has_general_failure }
}

/// Returns the response item, and its size.
async fn run_item(
    call: &mut Call<'_>,
    head: &ItemHead,
    item: Item,
    room: usize,
) -> Result<(Item, usize), Fault> {
    let mut fields = Fields::of(item)?;
    fields.required(tags::OPERATION, Fields::enumeration)?;
    let item_id = fields.bytes(tags::UNIQUE_BATCH_ITEM_ID)?.unwrap_or_default();
    if item_id.len() > MAX_ITEM_ID_BYTES {
        return Err(Fault::invalid(format!(
            "Unique Batch Item ID has over {MAX_ITEM_ID_BYTES} bytes."
        )));
    }
    let operation = head.operation().ok_or_else(|| {
        Fault::new(Reason::OperationNotSupported, "Keystead does not serve this operation.")
    })?;
    for extension in fields.take_all(tags::MESSAGE_EXTENSION) {
        if Fields::of(extension)?.required(tags::CRITICALITY_INDICATOR, Fields::boolean)? {
            return Err(Fault::unsupported("Keystead knows no Message Extension."));
        }
    }
    let payload = fields.take(tags::REQUEST_PAYLOAD)?.unwrap_or(Value::Structure(Vec::new()));
    fields.finish()?;
    let too_large = || {
        Fault::new(
            Reason::ResponseTooLarge,
            "The response exceeds Maximum Response Size, or 1 MiB.",
        )
    };
    // A change must not be made if the client cannot learn of it.
    let repeated = payload.child(tags::ATTRIBUTE).map(|it| Item::new(tags::ATTRIBUTE, it.clone()));
    let repeated = item_id.len() + repeated.map_or(0, |attribute| attribute.encode().len());
    if operations::is_change(operation) && room < CHANGE_RESPONSE_BYTES + repeated {
        return Err(too_large());
    }
    let payload = Fields::of(Item::new(tags::REQUEST_PAYLOAD, payload))?;
    let (item, size) =
        with_size(head.response(Ok(operations::run(call, operation, payload).await?)));
    match size <= room || operations::is_change(operation) {
        true => Ok((item, size)),
        false => Err(too_large()),
    }
}

fn with_size(item: Item) -> (Item, usize) {
    let size = item.encode().len();
    (item, size)
}

fn count(operation: &'static str, fault: Option<&Fault>) {
    let result = fault.map_or("Success", |fault| fault.reason.name());
    metrics::counter!("keystead_kmip_operations_total", "operation" => operation, "result" => result)
        .increment(1);
}

struct Request {
    minor: i32,
    /// How many bytes the items of the response may have.
    room: usize,
    continues_after_error: bool,
    items: Vec<Item>,
}

impl Request {
    fn read(bytes: &[u8]) -> Result<Self, Fault> {
        let malformed = |text: String| Fault::new(Reason::InvalidMessage, text);
        let message =
            Item::decode(bytes).map_err(|error| malformed(format!("In the request, {error}.")))?;
        let version = message.value.child(tags::REQUEST_HEADER).and_then(version_of);
        let version =
            version.ok_or_else(|| malformed("Protocol Version is missing.".to_owned()))?;
        let mut message = Fields::of(message)?;
        let mut header = message.required(tags::REQUEST_HEADER, Fields::structure)?;
        let items = message.take_all(tags::BATCH_ITEM);
        message.finish()?;
        let operations =
            Vec::from_iter(items.iter().map(|item| ItemHead::of(&item.value).operation()));
        // A client of a later version may ask for ours.
        if !is_served(version) && operations != [Some(Operation::DiscoverVersions)] {
            return Err(malformed("Keystead serves the versions 1.0 to 1.4.".to_owned()));
        }
        let count = header.required(tags::BATCH_COUNT, Fields::integer)?;
        if usize::try_from(count) != Ok(items.len())
            || !(1..=MAX_BATCH_ITEMS).contains(&items.len())
        {
            return Err(malformed(format!(
                "A batch has 1 to {MAX_BATCH_ITEMS} items, as many as Batch Count says."
            )));
        }
        if let Some(authentication) = header.structure(tags::AUTHENTICATION)? {
            check_credentials(authentication)?;
        }
        let may_need_undo =
            operations[..items.len() - 1].iter().flatten().any(|one| operations::is_change(*one));
        let continues_after_error =
            match header.enumeration(tags::BATCH_ERROR_CONTINUATION_OPTION)? {
                Some(CONTINUE) => true,
                None | Some(STOP) => false,
                Some(UNDO) if !may_need_undo => false,
                Some(_) => {
                    return Err(Fault::unsupported(
                        "Keystead cannot undo the items of a batch. Use Stop or Continue.",
                    ));
                }
            };
        let most = header
            .integer(tags::MAXIMUM_RESPONSE_SIZE)?
            .and_then(|most| usize::try_from(most).ok());
        // Clients that have no limit send 0.
        let most = most.filter(|most| *most > 0).unwrap_or(usize::MAX).min(MAX_RESPONSE_BYTES);
        for (tag, reason) in [
            (tags::PROTOCOL_VERSION, "it was read above"),
            (tags::BATCH_ORDER_OPTION, "the items always run in order"),
            (tags::ASYNCHRONOUS_INDICATOR, "it only allows a later response"),
            (tags::ATTESTATION_CAPABLE_INDICATOR, "it only offers an attestation"),
            (tags::ATTESTATION_TYPE, "it only offers an attestation"),
            (tags::TIME_STAMP, "it only informs"),
            (tags::CLIENT_CORRELATION_VALUE, "it only informs"),
            (tags::SERVER_CORRELATION_VALUE, "it only informs"),
        ] {
            header.ignore(tag, reason);
        }
        header.finish()?;
        let minor = if is_served(version) { version.1 } else { LATEST_MINOR };
        Ok(Self {
            minor,
            room: most.saturating_sub(RESPONSE_FRAME_BYTES),
            continues_after_error,
            items,
        })
    }
}

/// Checks only their form. FortiGate always sends a user name and a password, but the certificate
/// alone says who the client is.
fn check_credentials(mut authentication: Fields) -> Result<(), Fault> {
    let is_whole = |credential: &Item| {
        let fields = [tags::CREDENTIAL_TYPE, tags::CREDENTIAL_VALUE];
        fields.iter().all(|tag| credential.value.child(*tag).is_some())
    };
    if !authentication.take_all(tags::CREDENTIAL).iter().all(is_whole) {
        let text = "A Credential lacks its type or value. None is needed: Keystead knows a client only by its certificate.";
        return Err(Fault::new(Reason::AuthenticationNotSuccessful, text));
    }
    authentication.finish()
}

fn version_of(header: &Value) -> Option<(i32, i32)> {
    operations::read_version(header.child(tags::PROTOCOL_VERSION)?)
}

fn is_served((major, minor): (i32, i32)) -> bool {
    major == 1 && operations::MINOR_VERSIONS.contains(&minor)
}

/// What the response to an item repeats of it.
#[derive(Default)]
struct ItemHead {
    operation: Option<u32>,
    id: Option<Vec<u8>>,
}

impl ItemHead {
    fn of(item: &Value) -> Self {
        let id = match item.child(tags::UNIQUE_BATCH_ITEM_ID) {
            Some(Value::Bytes(id)) if id.len() <= MAX_ITEM_ID_BYTES => Some(id.clone()),
            _ => None,
        };
        Self { operation: item.child(tags::OPERATION).and_then(Value::as_enumeration), id }
    }

    fn operation(&self) -> Option<Operation> {
        Operation::from_code(self.operation?)
    }

    fn response(&self, result: Result<Vec<Item>, &Fault>) -> Item {
        let mut fields =
            Vec::from_iter(self.operation.map(|code| Item::enumeration(tags::OPERATION, code)));
        fields.extend(self.id.clone().map(|id| Item::bytes(tags::UNIQUE_BATCH_ITEM_ID, id)));
        match result {
            Ok(payload) => fields.extend([
                Item::enumeration(tags::RESULT_STATUS, result_status::SUCCESS),
                Item::structure(tags::RESPONSE_PAYLOAD, payload),
            ]),
            Err(fault) => fields.extend([
                Item::enumeration(tags::RESULT_STATUS, result_status::OPERATION_FAILED),
                Item::enumeration(tags::RESULT_REASON, fault.reason.code()),
                Item::text(tags::RESULT_MESSAGE, fault.result_message()),
            ]),
        }
        Item::structure(tags::BATCH_ITEM, fields)
    }
}

fn response(minor: i32, items: Vec<Item>) -> Vec<u8> {
    let header = [
        operations::version_item(minor),
        Item::new(tags::TIME_STAMP, Value::DateTime(clock::now().seconds().cast_signed())),
        Item::integer(tags::BATCH_COUNT, items.len() as i32),
    ];
    let header = Item::structure(tags::RESPONSE_HEADER, header);
    Item::structure(tags::RESPONSE_MESSAGE, [header].into_iter().chain(items)).encode()
}
