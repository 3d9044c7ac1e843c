//! Seeded generators of arrivals, the catalog of built-in experiments and its fingerprints, and a reader of Azure
//! Functions traces. `tally-config` builds the schedule of a trial from these. The terms of `tally-core` apply.
//!
//! Equal seeds give equal bytes on every platform: the stream is ChaCha8, and nothing between it and a request is a
//! floating-point number. A load draws from streams named after it, so that adding a load changes no other.
//!
//! # Terms
//!
//! - A *pattern* says how the requests of a load arrive, such as in a ramp or a burst. *Arrivals* are their due times.
//! - A *piece* is a time interval of a pattern with one arrival process, such as even or exponential gaps.
//! - A *stream* is a sequence of random numbers, named by a seed, a load and a purpose.
//!
//! # Example
//!
//! `Arrivals::new` takes a `Pattern::Burst` with a base of 10 and a peak of 100 requests per second, the `Span` of the
//! warm-up and the measure phase, and `Stream::new(seed, "orders", "arrivals")`. It cuts the pattern into pieces
//! before, during and after the burst, and yields due times in nanoseconds: 100 ms apart at the base, and 10 ms at the
//! peak. `Fingerprint::add` hashes each request with its due time, which shows whether two runs had the same schedule.

mod arrivals;
mod azure;
mod catalog;
mod fingerprint;
mod pattern;
mod rate;
mod rate_curve;
mod stage;
mod stream;

pub use arrivals::Arrivals;
pub use azure::{
    MAX_SEPARATE_FUNCTIONS, Recorded, RecordedFunction, SYNTHETIC_SEED, TracePart, read_trace, synthetic,
};
pub use catalog::{CATALOG, CatalogEntry, catalog_entry};
pub use fingerprint::{FINGERPRINTED, Fingerprint, fingerprint};
pub use pattern::Pattern;
pub use rate::Rate;
pub use rate_curve::Span;
pub use stage::{Stage, next_active};
pub use stream::Stream;
