//! Runs an operation on the parameters of a request, or on each item of its `batch_input`.

use futures::future::join_all;
use serde_json::{Value, json};

use crate::call::{Call, Output};
use crate::fault::Fault;
use crate::fields::Fields;

const MAX_ITEMS: usize = 1000;
/// So many items run at once, and share a barrier and a write of the audit trail.
const GROUP_ITEMS: usize = 50;
/// The memory of a running item, and that of a result.
const RUNNING_BYTES: usize = 8 << 10;
const RESULT_BYTES: usize = 2 << 10;
/// A batch would ignore these beside it, and so bind less than its sender may think.
const ONLY_IN_ITEMS: [&str; 3] = ["context", "associated_data", "nonce"];

pub(crate) trait ItemOperation: Sync {
    /// Whether one failed item gives the whole reply the status of an error.
    const FAILS_WITH_ITEM: bool;

    /// Returns the result of a failed item.
    fn failed(&self, error: String) -> Value {
        json!({ "error": error })
    }

    fn run(
        &self,
        call: &Call<'_>,
        item: &mut Fields,
    ) -> impl Future<Output = Result<Value, Fault>> + Send;
}

pub(crate) async fn run<O: ItemOperation>(
    operation: O,
    call: &Call<'_>,
    fields: &mut Fields,
) -> Result<Output, Fault> {
    let partial_status = fields.number("partial_failure_response_code")?;
    let items = match fields.take("batch_input") {
        None => return Ok(operation.run(call, fields).await?.into()),
        Some(Value::Array(items)) if (1..=MAX_ITEMS).contains(&items.len()) => items,
        Some(_) => {
            return Err(Fault::invalid(format!("batch_input must have 1 to {MAX_ITEMS} items")));
        }
    };
    fields.refuse(&ONLY_IN_ITEMS, "in a batch, each item has its own")?;
    let results = Box::pin(run_items(&operation, call, items)).await?;
    let failed = results.iter().filter(|result| result.get("error").is_some()).count();
    let status = match partial_status {
        _ if failed == 0 || !O::FAILS_WITH_ITEM => 200,
        Some(status @ 200..600) if failed < results.len() => status as u16,
        _ => 400,
    };
    Ok(Output::Data(status, json!({ "batch_results": results })))
}

async fn run_items(
    operation: &impl ItemOperation,
    call: &Call<'_>,
    items: Vec<Value>,
) -> Result<Vec<Value>, Fault> {
    (call.services.reserve)(
        items.len().min(GROUP_ITEMS) * RUNNING_BYTES + items.len() * RESULT_BYTES,
    )?;
    let mut items = items.into_iter().map(Fields::of).collect::<Result<Vec<_>, _>>()?;
    let references =
        items.iter_mut().map(|it| it.text("reference")).collect::<Result<Vec<_>, _>>()?;
    // The first item runs alone, so a stranger causes no more work than with a single call.
    let first = match operation.run(call, &mut items[0]).await {
        Err(fault) => Err(call.refuse(fault).await),
        done => done,
    };
    let mut results = vec![of_item(first)?];
    for group in items[1..].chunks_mut(GROUP_ITEMS) {
        let running = Vec::from_iter(group.iter_mut().map(|item| operation.run(call, item)));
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
