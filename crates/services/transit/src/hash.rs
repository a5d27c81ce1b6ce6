//! The route hash. It uses no key, so it needs a token but no permission.

use bytes::Bytes;
use keystead_crypto::digest::NamedHash;
use serde_json::json;

use crate::call::{Call, Output};
use crate::fault::Fault;
use crate::parameters;
use crate::random::{Encode, read_format};

pub(crate) struct Hash {
    input: Bytes,
    function: NamedHash,
    encode: Encode,
}

impl Hash {
    /// A hash function in the path overrides the parameter.
    pub fn read(in_path: Option<&str>, given: parameters::Hash) -> Result<Self, Fault> {
        let named = given.algorithm.word()?;
        let function = NamedHash::find(in_path.or(named.as_deref()).unwrap_or("sha2-256"));
        let unknown = || Fault::invalid(format!("algorithm must be {}", NamedHash::NAMES));
        Ok(Self {
            input: given.input.bytes()?.ok_or_else(|| Fault::invalid("missing input"))?,
            function: function.ok_or_else(unknown)?,
            encode: read_format(given.format, "hex")?,
        })
    }

    pub async fn run(self, call: &Call<'_>) -> Result<Output, Fault> {
        call.identify_for("Hash").await?;
        Ok(json!({ "sum": (self.encode)(&self.function.digest(&self.input)) }).into())
    }
}
