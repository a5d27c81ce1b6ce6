//! Runs an operation on the parameters of a request, or on each item of its `batch_input`.

use futures::future::join_all;
use serde_json::{Value, json};

use crate::call::{Call, Output};
use crate::fault::Fault;
use crate::fields::{Fields, Group};
use crate::parameters;

const MAX_ITEMS: usize = 1000;
/// So many items run at once, and share a barrier and a write of the audit trail.
const GROUP_ITEMS: usize = 50;
/// The memory of a running item, and that of a result.
const RUNNING_BYTES: usize = 8 << 10;
const RESULT_BYTES: usize = 2 << 10;

pub(crate) trait ItemOperation: Send + Sync {
    /// The parameters of one item, or of a request without a batch.
    type Parameters: Group;
    /// The same, after they are checked.
    type Item: Send;

    /// Whether one failed item gives the whole reply the status of an error.
    const FAILS_WITH_ITEM: bool;

    /// Returns the result of a failed item.
    fn failed(&self, error: String) -> Value {
        json!({ "error": error })
    }

    /// Says that the items will come from `batch_input`.
    fn begin_batch(&mut self) {}

    fn read_item(&self, given: Self::Parameters) -> Result<Self::Item, Fault>;

    /// Looks up what all items need.
    fn prepare(&mut self, _: &Call<'_>) -> impl Future<Output = Result<(), Fault>> + Send {
        async { Ok(()) }
    }

    fn run(
        &self,
        call: &Call<'_>,
        item: Self::Item,
    ) -> impl Future<Output = Result<Value, Fault>> + Send;
}

/// An operation with all its items.
pub(crate) struct Work<O: ItemOperation> {
    operation: O,
    items: Items<O::Item>,
    /// The status of a batch in which only some items fail.
    partial_status: Option<u32>,
}

enum Items<I> {
    Single(I),
    Batch(Batch<I>),
}

struct Batch<I> {
    /// An item that is refused has its error here, and the others still run.
    items: Vec<Result<I, Fault>>,
    references: Vec<Option<String>>,
}

impl<O: ItemOperation> Work<O> {
    pub fn read(mut operation: O, call: &Call<'_>, fields: &mut Fields) -> Result<Self, Fault> {
        let mut partial_status = None;
        if O::FAILS_WITH_ITEM {
            let given: parameters::BatchStatus = fields.take();
            partial_status = given.partial_failure_response_code.number()?;
        }
        let given: parameters::Batch = fields.take();
        let items = match given.batch_input.value()? {
            None => Items::Single(operation.read_item(fields.take())?),
            Some(Value::Array(items)) if (1..=MAX_ITEMS).contains(&items.len()) => {
                let running = items.len().min(GROUP_ITEMS);
                (call.services.reserve)(running * RUNNING_BYTES + items.len() * RESULT_BYTES)?;
                operation.begin_batch();
                Items::Batch(read_batch(&operation, items, fields)?)
            }
            Some(_) => {
                return Err(Fault::invalid(format!(
                    "batch_input must have 1 to {MAX_ITEMS} items"
                )));
            }
        };
        Ok(Self { operation, items, partial_status })
    }

    pub async fn run(mut self, call: &Call<'_>) -> Result<Output, Fault> {
        self.operation.prepare(call).await?;
        let results = match self.items {
            Items::Single(item) => return Ok(self.operation.run(call, item).await?.into()),
            Items::Batch(batch) => Box::pin(run_batch(&self.operation, call, batch)).await?,
        };
        let failed = results.iter().filter(|result| result.get("error").is_some()).count();
        let status = match self.partial_status {
            _ if failed == 0 || !O::FAILS_WITH_ITEM => 200,
            Some(status @ 200..600) if failed < results.len() => status as u16,
            _ => 400,
        };
        Ok(Output::Data(status, json!({ "batch_results": results })))
    }
}

fn read_batch<O: ItemOperation>(
    operation: &O,
    items: Vec<Value>,
    request: &mut Fields,
) -> Result<Batch<O::Item>, Fault> {
    // Vault ignores these beside a batch, and so binds less than the sender may think.
    let parameters::Binding { context, associated_data, nonce } = request.take();
    for field in [context, associated_data, nonce] {
        if field.is_repeated_in_all(&items) {
            field.ignore("each item has the same value");
        } else {
            field.refuse("in a batch, each item has its own")?;
        }
    }
    let mut batch = Batch { items: Vec::new(), references: Vec::new() };
    for item in items {
        let mut item = Fields::of(item)?;
        batch.references.push(item.take::<parameters::BatchItem>().reference.text()?);
        batch.items.push(operation.read_item(item.take()));
        request.warn_about("batch_input", &item);
    }
    Ok(batch)
}

async fn run_item<O: ItemOperation>(
    operation: &O,
    call: &Call<'_>,
    item: Result<O::Item, Fault>,
) -> Result<Value, Fault> {
    operation.run(call, item?).await
}

async fn run_batch<O: ItemOperation>(
    operation: &O,
    call: &Call<'_>,
    Batch { mut items, references }: Batch<O::Item>,
) -> Result<Vec<Value>, Fault> {
    // The first item runs alone, so a stranger causes no more calls than with a single item.
    let first = match run_item(operation, call, items.remove(0)).await {
        Err(fault) => Err(call.refuse(fault).await),
        done => done,
    };
    let mut results = vec![of_item(first)?];
    while !items.is_empty() {
        let group = items.drain(..items.len().min(GROUP_ITEMS));
        let running = Vec::from_iter(group.map(|item| run_item(operation, call, item)));
        for result in join_all(running).await {
            results.push(of_item(result)?);
        }
    }
    if let Err(first) = &results[0]
        && results.iter().all(|result| result.as_ref().is_err_and(Fault::is_denial))
    {
        return Err(first.clone());
    }
    let shown = results.into_iter().zip(references).map(|(result, reference)| {
        let mut shown = result.unwrap_or_else(|fault| operation.failed(fault.message));
        shown["reference"] = reference.unwrap_or_default().into();
        shown
    });
    Ok(shown.collect())
}

/// The outer error ends the batch.
fn of_item(result: Result<Value, Fault>) -> Result<Result<Value, Fault>, Fault> {
    match result {
        Err(fault) if !fault.is_of_item() => Err(fault),
        result => Ok(result),
    }
}
