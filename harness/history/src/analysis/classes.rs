//! Sorts requests into their classes.
//!
//! A trial has millions of requests but few classes, so the compact row of a request stores only the index of its
//! class.

use std::collections::BTreeMap;

use super::checks::CheckCounter;
use crate::contract::Contract;
use crate::failures::FailureCount;
use crate::op::{Cause, Outcome, RegisterOp, RequestRecord};
use crate::selection::Selection;
use crate::status::Status;
use crate::summary::WindowSummary;

/// The most distinct request lines, and the most error codes, that are told apart. The rest are counted together.
const MAX_NAMES: usize = 200;

/// Interned strings, numbered from 1. Index 0 means no string, and `u16::MAX` any string beyond [`MAX_NAMES`].
#[derive(Debug, Default)]
struct Names {
    indices: BTreeMap<String, u16>,
    names: Vec<String>,
}

impl Names {
    fn intern(&mut self, name: &str) -> u16 {
        if let Some(index) = self.indices.get(name) {
            return *index;
        }
        if self.names.len() == MAX_NAMES {
            return u16::MAX;
        }
        self.names.push(name.to_owned());
        self.indices.insert(name.to_owned(), self.names.len() as u16);
        self.names.len() as u16
    }

    fn name(&self, index: u16) -> Option<&str> {
        let name = self.names.get(usize::from(index).checked_sub(1)?);
        Some(name.map_or("(others)", String::as_str))
    }
}

/// What a group of requests has in common. `request`, `code` and `check` are indices into the [`Names`] of request
/// lines, error codes and failed checks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Class {
    pub(super) load: u16,
    /// For requests of a plug-in, which all have the same `load`: the index of their `[[load]]`.
    pub(super) plugin_load: Option<u16>,
    pub(super) step: Option<u16>,
    pub(super) request: u16,
    pub(super) node: Option<u16>,
    /// See [`Status::http`]; 0 without a response.
    status: u16,
    /// Whether the protocol names its statuses, as gRPC does.
    has_named_status: bool,
    /// Whether the connection failed and left the outcome unknown.
    is_reset: bool,
    code: u16,
    cause: Option<Cause>,
    check: u16,
    /// See [`RequestRecord::is_abort`].
    is_abort: bool,
    is_resent: bool,
    followed_redirect: bool,
    is_unconfirmed: bool,
    session_expired: bool,
    /// Whether the requests went to another origin than the target.
    pub(super) is_other_origin: bool,
    /// Whether it is a write, if the experiment says so.
    is_write: Option<bool>,
}

/// How the requests of a class relate to a [`Selection`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClassMatch {
    /// They belong to another load, step or node.
    Excluded,
    /// Only their status differs, so they still count in the denominator of shares.
    OtherStatus,
    Selected,
}

/// The classes of a trial. Those of a plug-in are class 0 with a `plugin_load`.
#[derive(Debug, Default)]
pub(super) struct Classes {
    pub(super) contract: Contract,
    pub(super) all: Vec<Class>,
    pub(super) check_counter: CheckCounter,
    /// Whether [`Cause::Stopped`] is left out of the failures.
    pub(super) ignores_stop: bool,
    /// The index of each class in `all`.
    indices: BTreeMap<Class, u32>,
    requests: Names,
    codes: Names,
    checks: Names,
    /// The first response of each class of errors.
    first_error_responses: BTreeMap<Class, String>,
}

impl Classes {
    pub(super) fn new(contract: Contract) -> Self {
        Self {
            check_counter: CheckCounter::new(&contract),
            all: vec![Class {
                load: contract.plugin_load(),
                ..Class::default()
            }],
            contract,
            ..Self::default()
        }
    }

    /// Counts the request's checks, and returns the index of its class.
    pub(super) fn classify(&mut self, record: &RequestRecord) -> u32 {
        self.check_counter.add(record);

        let RequestRecord { op, done } = record;
        // `GET /items?page=2` counts as `GET /items`. Without " /" the request is not HTTP, and its `?` begins no query.
        let path = op
            .function
            .split_once('?')
            .map(|(path, _)| path)
            .filter(|path| path.contains(" /"));
        let is_register_write = op
            .register
            .as_ref()
            .map(|access| matches!(access, RegisterOp::Write { .. }));
        let mut class = Class {
            load: op.load,
            plugin_load: None,
            step: op.step,
            request: self.requests.intern(path.unwrap_or(&op.function)),
            node: op.node,
            status: done.status.map_or(0, Status::http),
            has_named_status: matches!(done.status, Some(Status::Grpc(_) | Status::Named(..))),
            is_reset: done.outcome == Outcome::Unknown
                && matches!(done.cause, Some(Cause::Reset | Cause::Refused | Cause::Tls)),
            code: done.code.as_ref().map_or(0, |code| self.codes.intern(code)),
            cause: done.cause,
            check: done
                .failed_check
                .as_ref()
                .map_or(0, |name| self.checks.intern(name)),
            is_abort: done.cause == Some(Cause::Status) && record.is_abort(),
            is_resent: done.resent > 0,
            followed_redirect: done.redirects > 0,
            is_unconfirmed: done.unconfirmed,
            session_expired: done.session_expired,
            is_other_origin: done.elsewhere,
            is_write: is_register_write.or(done.needs_read_back.then_some(true)),
        };
        // In a load with a consistency model, every operation but `read` counts as a write.
        if op.input.is_some() {
            class.is_write = Some(self.step_name(&class) != Some("read"));
        }
        *self.indices.entry(class).or_insert_with(|| {
            let is_error_response = done.cause.is_some() && done.status.is_some();
            if is_error_response && let Some(transcript) = &done.transcript {
                self.first_error_responses
                    .insert(class, transcript.response.clone());
            }
            self.all.push(class);
            self.all.len() as u32 - 1
        })
    }

    /// The index of the class for the requests of a plug-in's `load`.
    pub(super) fn of_plugin_load(&mut self, load: u16) -> u32 {
        let class = Class {
            plugin_load: Some(load),
            ..self.all[0]
        };
        *self.indices.entry(class).or_insert_with(|| {
            self.all.push(class);
            self.all.len() as u32 - 1
        })
    }

    pub(super) fn load_name(&self, class: &Class) -> Option<&str> {
        Some(&self.contract.loads.get(usize::from(class.load))?.name)
    }

    pub(super) fn step_name(&self, class: &Class) -> Option<&str> {
        Some(
            self.contract
                .loads
                .get(usize::from(class.load))?
                .steps
                .get(usize::from(class.step?))?,
        )
    }

    pub(super) fn node_name(&self, class: &Class) -> Option<&str> {
        Some(self.contract.nodes.get(usize::from(class.node?))?)
    }

    pub(super) fn request_line(&self, class: &Class) -> &str {
        self.requests.name(class.request).unwrap_or_default()
    }

    /// The status as its protocol names it; none without a response.
    fn status(&self, class: &Class) -> Option<String> {
        // Older histories have 200 for a success in any protocol.
        let is_http = !class.has_named_status
            && !self.contract.has_named_statuses
            && !self.request_line(class).starts_with("GRPC ");
        if class.status == 0 {
            return None;
        }
        Some(match self.codes.name(class.code) {
            Some(code) => code.to_owned(),
            None if class.status == 200 && !is_http => "OK".to_owned(),
            None => class.status.to_string(),
        })
    }

    /// Why the requests failed, with a count of 0.
    pub(super) fn failure(&self, class: &Class) -> Option<FailureCount> {
        let cause = class.cause?;
        if self.ignores_stop && cause == Cause::Stopped {
            return None;
        }
        let detail = match cause {
            Cause::Status => self.status(class),
            Cause::Check => self.checks.name(class.check).map(str::to_owned),
            _ => None,
        };
        Some(FailureCount {
            cause,
            detail: detail.unwrap_or_default(),
            count: 0,
            response: self.first_error_responses.get(class).cloned().unwrap_or_default(),
        })
    }

    /// How each class relates to `selection`.
    pub(super) fn select(&self, selection: &Selection) -> Vec<ClassMatch> {
        let select = |class: &Class| {
            let matches_load = selection
                .load
                .as_deref()
                .is_none_or(|name| match name.split_once('.') {
                    Some((load, step)) => {
                        self.load_name(class) == Some(load) && self.step_name(class) == Some(step)
                    }
                    None => self.load_name(class) == Some(name),
                });
            let matches_node = selection
                .node
                .as_deref()
                .is_none_or(|name| self.node_name(class) == Some(name));
            let matches_status = selection.status.as_deref().is_none_or(|name| {
                self.status(class).as_deref() == Some(name)
                    || class.status.to_string() == name
                    || format!("{}xx", class.status / 100) == name
            });
            if !matches_load || !matches_node {
                ClassMatch::Excluded
            } else if matches_status {
                ClassMatch::Selected
            } else {
                ClassMatch::OtherStatus
            }
        };
        self.all.iter().map(select).collect()
    }

    /// For each class, whether a success acknowledges a write. If the experiment declares no writes, the method decides.
    pub(super) fn is_write_by_class(&self) -> Vec<bool> {
        let declares_writes = self.all.iter().any(|class| class.is_write == Some(true));
        let is_write = |class: &Class| {
            let method = self.request_line(class).split(' ').next().unwrap_or_default();
            let is_read_method = ["GET", "HEAD", "OPTIONS", "SELECT"]
                .iter()
                .any(|read| read.eq_ignore_ascii_case(method));
            !class.is_unconfirmed && class.is_write.unwrap_or(!declares_writes && !is_read_method)
        };
        self.all.iter().map(is_write).collect()
    }

    fn is_tolerated(&self, class: &Class) -> bool {
        let load = self.contract.loads.get(usize::from(class.load));
        let has_failed_check = class.check != 0;
        has_failed_check && load.is_some_and(|load| load.tolerance_index(class.step).is_some())
    }

    /// Whether the experiment allows the failures of this class: an expired session, a check with a tolerance, or a
    /// transaction that lost a conflict.
    pub(super) fn is_exempt(&self, class: &Class) -> bool {
        class.session_expired || self.is_tolerated(class) || class.is_abort
    }

    /// Adds statuses and causes to `window`, from the number of requests in each class.
    pub(super) fn add_counts(&self, requests: impl IntoIterator<Item = u64>, window: &mut WindowSummary) {
        let mut failures = BTreeMap::new();
        for (class, count) in self.all.iter().zip(requests).filter(|(_, count)| *count > 0) {
            window.counts.reset += u64::from(class.is_reset) * count;
            window.counts.resent += u64::from(class.is_resent) * count;
            window.counts.followed_redirect += u64::from(class.followed_redirect) * count;
            window.counts.session_expired += u64::from(class.session_expired) * count;
            if self.is_tolerated(class) {
                window.counts.tolerated += count;
            } else if class.is_abort {
                window.counts.aborted += count;
            }
            if let Some(status) = self.status(class) {
                window.counts.responses += count;
                *window.statuses.entry(status).or_default() += count;
            }
            if class.is_unconfirmed && (300..400).contains(&class.status) {
                window.counts.redirected += count;
            }
            if let Some(failure) = self.failure(class) {
                failures
                    .entry((failure.cause, failure.detail.clone()))
                    .or_insert(failure)
                    .count += count;
            }
        }
        window.failures = failures.into_values().collect();
        window
            .failures
            .sort_by_key(|failure| std::cmp::Reverse(failure.count));
    }
}
