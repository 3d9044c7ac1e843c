//! Tests of the steps from a trial to its claims.

mod assessment;
mod claims;
mod generator;
