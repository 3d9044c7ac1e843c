//! What the protocol promises, one promise per test.

mod byzantine;
mod catching_up;
mod costs;
mod crashes;
mod epochs;
mod forgeries;
mod new_views;
mod normal;
mod random_faults;
