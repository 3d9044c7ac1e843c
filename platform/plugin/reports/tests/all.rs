//! Reports on the platform: the rules for every report, again with its sections, and tests of those sections.

#![allow(clippy::unwrap_used, reason = "a set-up that fails must fail the test")]

#[path = "../../../../reports/tests/support/arms.rs"]
mod arms;
#[path = "../../../../reports/tests/support/browser.rs"]
mod browser;
#[path = "../../../../reports/tests/support/golden.rs"]
mod golden;
#[path = "../../../../reports/tests/support/markup.rs"]
mod markup;
#[path = "../../../../reports/tests/support/render.rs"]
mod render;
#[path = "../../../../reports/tests/support/synthetic.rs"]
#[allow(dead_code, reason = "the platform's synthetic run replaces parts of it")]
mod service;
#[path = "../../../../tests/support/skip.rs"]
mod skip;
#[path = "support/synthetic.rs"]
mod synthetic;

#[path = "../../../../reports/tests/comparison.rs"]
mod comparison;
#[path = "../../../../reports/tests/page.rs"]
mod page;
#[path = "../../../../reports/tests/summary.rs"]
mod summary;
#[path = "../../../../reports/tests/validity.rs"]
mod validity;

mod arms_of_the_platform;
mod live_hpa;
mod pages;

const PLUGINS: tally_reports::Plugins<'static> = &[&tally_platform_reports::Platform];
