//! Checks that the time taken to reject a ciphertext does not reveal which part was wrong.
//!
//! Uses Welch's t-test on interleaved samples, as in Reparaz, Balasch and Verbauwhede, "Dude, is my
//! code constant time?" (2017). For each kind of corruption, the slowest tenth of the samples is
//! dropped, because it reflects noise from the machine rather than the code.

use std::collections::BTreeMap;
use std::hint::black_box;
use std::time::Instant;

use anyhow::{Result, ensure};
use clap::Args;
use fastrand::Rng;
use keystead_crypto::Key32;
use keystead_crypto::blob::{self, ParsedBlob};
use keystead_crypto::context::CanonicalContext;
use keystead_crypto::material::KeyMaterial;
use keystead_types::{KeyId, KeySpec};

use super::CheckReport;

const PLAINTEXT_LEN: usize = 64;
const COMMITMENT_OFFSET: usize = 60;
const COMMITMENT_LEN: usize = 32;
const TAG_LEN: usize = 16;

/// Arguments of `timing`.
#[derive(Debug, Args)]
pub struct Options {
    /// Seed for all random choices.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of samples for each kind of corruption.
    #[arg(long, default_value_t = 200_000)]
    samples: usize,
    /// Limit on Welch's |t| between any two kinds of corruption.
    #[arg(long, default_value_t = 4.5)]
    most: f64,
}

/// The part of a decryption's input that is wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Corruption {
    Commitment,
    Tag,
    Context,
}

const CORRUPTIONS: [Corruption; 3] = [Corruption::Commitment, Corruption::Tag, Corruption::Context];

/// Measures how long decryption takes to fail for each kind of [`Corruption`], in random order.
pub fn run(options: &Options) -> Result<CheckReport> {
    let mut rng = Rng::with_seed(options.seed);
    let subject = Fixture::new()?;
    let mut times: [Vec<f64>; 3] = Default::default();
    let mut order: Vec<usize> = (0..options.samples * CORRUPTIONS.len()).map(|at| at % 3).collect();
    rng.shuffle(&mut order);
    for _ in 0..1000 {
        subject.time_rejection(Corruption::Tag, &mut rng)?;
    }
    for class in order {
        times[class].push(subject.time_rejection(CORRUPTIONS[class], &mut rng)?);
    }
    let mut outcome = CheckReport::default();
    let mut summaries = Vec::new();
    let samples = times.map(SampleStats::from_times);
    for (one, other) in [(0, 1), (0, 2), (1, 2)] {
        let t = samples[one].welch_t(&samples[other]);
        let pair = format!("{:?}/{:?} {t:.2}", CORRUPTIONS[one], CORRUPTIONS[other]);
        outcome.require(t.abs() < options.most, || format!("|t| of {pair}: the time tells"));
        summaries.push(pair);
    }
    outcome.summary = format!(
        "refusals of {} ns to {} ns on average, {} of each class: t of {}",
        samples.iter().map(|sample| sample.mean).fold(f64::INFINITY, f64::min).round(),
        samples.iter().map(|sample| sample.mean).fold(0.0, f64::max).round(),
        options.samples,
        summaries.join(", "),
    );
    Ok(outcome)
}

/// A ciphertext, its key material, and a right and a wrong encryption context.
struct Fixture {
    material: KeyMaterial,
    blob: Vec<u8>,
    right_context: CanonicalContext,
    wrong_context: CanonicalContext,
}

impl Fixture {
    fn new() -> Result<Self> {
        let (material, key) =
            (KeyMaterial::Symmetric(Key32::generate()?), KeyId::new([7; 16], false));
        let context = |value: &str| {
            CanonicalContext::from_map(&BTreeMap::from([("name".to_owned(), value.to_owned())]))
        };
        let (right, wrong) = (context("right")?, context("wrong")?);
        let id = material.id(&key, KeySpec::SymmetricDefault)?;
        let blob = blob::encrypt(&material, &key, &id, &right, &[7; PLAINTEXT_LEN])?;
        Ok(Self { material, blob, right_context: right, wrong_context: wrong })
    }

    /// Returns the nanoseconds taken to reject a ciphertext with this corruption. All kinds are
    /// prepared by the same code, so that caches and branch predictors treat them alike.
    fn time_rejection(&self, wrong: Corruption, rng: &mut Rng) -> Result<f64> {
        let mut bytes = self.blob.clone();
        let commitment = COMMITMENT_OFFSET + rng.usize(..COMMITMENT_LEN);
        let tag = bytes.len() - 1 - rng.usize(..TAG_LEN);
        let flip = 1 << rng.u32(..8);
        bytes[commitment] ^= flip * u8::from(wrong == Corruption::Commitment);
        bytes[tag] ^= flip * u8::from(wrong == Corruption::Tag);
        let context =
            [&self.right_context, &self.wrong_context][usize::from(wrong == Corruption::Context)];
        let parsed = ParsedBlob::parse(&bytes)?;
        let began = Instant::now();
        let opened = black_box(blob::decrypt(&self.material, black_box(&parsed), context));
        let took = began.elapsed();
        ensure!(opened.is_err(), "a ciphertext with a wrong {wrong:?} was opened");
        Ok(took.as_nanos() as f64)
    }
}

/// The statistics of the times for one kind of corruption, without the slowest tenth.
struct SampleStats {
    mean: f64,
    variance: f64,
    count: f64,
}

impl SampleStats {
    fn from_times(mut times: Vec<f64>) -> Self {
        times.sort_by(f64::total_cmp);
        times.truncate(times.len() * 9 / 10);
        let count = times.len() as f64;
        let mean = times.iter().sum::<f64>() / count;
        let variance = times.iter().map(|time| (time - mean).powi(2)).sum::<f64>() / (count - 1.0);
        Self { mean, variance, count }
    }

    fn welch_t(&self, other: &Self) -> f64 {
        let error = (self.variance / self.count + other.variance / other.count).sqrt();
        (self.mean - other.mean) / error
    }
}
