//! Benchmarks of the whole system, each a program of its own; `cargo bench --bench NAME` runs one.
