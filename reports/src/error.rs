//! Why a report could not be made.

use plotters::drawing::DrawingAreaErrorKind;

/// Why a report could not be made.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A chart could not be drawn; a bug in Tally.
    #[error("cannot draw a chart: {0}")]
    Chart(String),
    /// A template does not match its values; a bug in Tally.
    #[error("cannot fill in the page")]
    Template(#[from] minijinja::Error),
    /// The OpenMetrics encoder failed.
    #[error("cannot encode the metrics")]
    Encoding(#[from] std::fmt::Error),
    /// Several runs were to be rendered as one page.
    #[error("a page shows one run; name only one")]
    OneRunOnly,
    /// The page exceeds its size limit.
    #[error("the page would have {bytes} bytes, more than {limit}; report fewer trials at once")]
    TooLarge {
        /// The size that the page would have.
        bytes: usize,
        /// See [`crate::MAX_PAGE_BYTES`].
        limit: usize,
    },
}

impl<E: std::error::Error + Send + Sync> From<DrawingAreaErrorKind<E>> for Error {
    fn from(error: DrawingAreaErrorKind<E>) -> Self {
        Self::Chart(error.to_string())
    }
}
