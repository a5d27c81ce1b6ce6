//! The route random.

use base64_simd::STANDARD;
use keystead_api::kms;
use keystead_kms::operations::generate_random::GenerateRandom;
use keystead_types::lower_hex;
use serde_json::json;

use crate::call::{Call, Output};
use crate::fault::Fault;
use crate::fields::Field;
use crate::parameters;

const DEFAULT_BYTES: &str = "32";
const SOURCES: [&str; 2] = ["platform", "all"];

pub(crate) struct Random {
    count: i32,
    encode: Encode,
}

pub(crate) type Encode = fn(&[u8]) -> String;

pub(crate) fn read_format(format: Field, default: &str) -> Result<Encode, Fault> {
    match format.word_or(default)?.as_str() {
        "base64" => Ok(|bytes| STANDARD.encode_to_string(bytes)),
        "hex" => Ok(lower_hex),
        _ => Err(Fault::invalid("format must be base64 or hex")),
    }
}

impl Random {
    /// The path may have a source, a number of bytes, or both. They override the parameters.
    pub fn read(path: &[&str], given: parameters::Random) -> Result<Self, Fault> {
        let source = given.source.or_from_query().word()?;
        let bytes = given.bytes.word()?;
        let (source, bytes) = match *path {
            [source, bytes] => (Some(source), Some(bytes)),
            [source] if source.parse::<i64>().is_err() => (Some(source), bytes.as_deref()),
            _ => (source.as_deref(), path.first().copied().or(bytes.as_deref())),
        };
        if source.is_some_and(|source| !SOURCES.contains(&source)) {
            return Err(Fault::invalid("source must be platform or all"));
        }
        let count =
            bytes.unwrap_or(DEFAULT_BYTES).parse().ok().filter(|count| (1..=1024).contains(count));
        let count = count.ok_or_else(|| Fault::invalid("bytes must be from 1 to 1024"))?;
        let encode = read_format(given.format, "base64")?;
        Ok(Self { count, encode })
    }

    pub async fn run(self, call: &Call<'_>) -> Result<Output, Fault> {
        let Self { count, encode } = self;
        let input =
            kms::GenerateRandomRequest { number_of_bytes: Some(count), ..Default::default() };
        let output = call.invoke::<GenerateRandom>(input).await?;
        Ok(json!({ "random_bytes": encode(output.plaintext()) }).into())
    }
}
