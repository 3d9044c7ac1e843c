//! `[[check]]`: conditions on a service's responses, and read-backs of acknowledged writes.
//!
//! A read-back is first rehearsed on a few extra iterations.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tally_request::{Check, Request, Template};

use super::content::Content;
use super::structured::Structured;
use super::variables::condition;
use crate::diagnose::Diagnostics;
use crate::document::Node;
use crate::keys::{Flat, HOUR, Kind, Table};
use crate::{choices, keys};

/// The most iterations that a load sends to rehearse its read-backs.
pub const REHEARSED_ITERATIONS: usize = 8;
/// The most requests that those iterations send in total, not counting logins and read-backs.
pub const REHEARSED_REQUESTS: usize = 100;

/// A condition that responses must meet.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ServiceCheck {
    /// Its name, unique in the file.
    pub name: String,
    /// The condition.
    pub that: Check,
    /// Check only the responses to this load.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load: Option<String>,
    /// The read-back request; none if the check applies to the load's own responses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<ReadBack>,
}

choices! {
    pub(crate) enum Moment {
        /// Every response to the load.
        Response = "response",
        /// Acknowledged writes are read back with `request`: the most recent ones after each fault, and all of them after the load.
        After = "after",
    }

    pub(crate) enum Nodes {
        /// One node, chosen as for the load.
        Any = "any",
        /// Every node. A write that one of them lacks is lost.
        All = "all",
    }
}

keys! {
    pub(crate) struct CheckKeys in "[[check]]" {
        /// The name of the check, shown in reports.
        name: Option<String> = Kind::Label, required;
        /// A condition on a response: `status == 201 && json('$.key') == id`.
        that: Option<(String, Node)>, required;
        /// Check only the responses to this load, or to one of its steps: `shopper.read`. Default: all loads.
        load: Option<String>;
        /// What is checked.
        when: Moment, default "response";
        /// Its read-back.
        read_back: Option<Flat<ReadBack>>;
        /// after: the headers of the read-back request.
        headers: Vec<(String, Template)> = Kind::Headers;
        /// after: the body of the read-back request. A table or a list is sent as JSON.
        body: Option<Structured>;
        /// after: the nodes of a cluster that each write is read back from.
        nodes: Nodes, default "any";
    }
    @instead {
        "status" | "expect" => "put the whole condition in `that`: `that = \"status == 200\"`",
        "tolerate" => "it is a key of the load or of a step, for all their checks together",
    }

    /// The request that reads back an acknowledged request.
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    pub struct ReadBack in "[[check]]" {
        /// after: the read-back request, with the placeholders of the acknowledged request: `GET /orders/{{ id }}`.
        request: Request, optional;
        /// after: counts the stored copies, `count('$.items')`. Zero is a lost write, more than one a duplicate.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        count: Option<Check>;
        /// after: how long to retry reading a missing write before it counts as lost. Default: the drain phase, or longer while missing writes keep appearing.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        within: Option<Duration> = Kind::duration(0, HOUR);
        /// after: fail the run if a write is missing at first and appears later. Otherwise it is reported as late.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        read_your_writes: bool, default false;
        /// after: also read back the writes with an unknown outcome. Each must be complete or absent.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        atomic: bool, default false;
        @derived {
            /// Whether every node of the cluster must have the write.
            #[serde(default, skip_serializing_if = "std::ops::Not::not")]
            on_all_nodes: bool;
        }
    }
}

/// Reads the checks of a file; their conditions are about gRPC responses if `is_grpc`.
pub(crate) fn read_checks(
    tables: &[Table<CheckKeys>],
    service: &super::Service,
    is_grpc: bool,
    diagnostics: &mut Diagnostics,
) -> Vec<ServiceCheck> {
    let mut checks: Vec<ServiceCheck> = Vec::new();
    for table in tables {
        let keys = &table.keys;
        service.only_with_cluster(table, "nodes", diagnostics);
        let that = keys
            .that
            .as_ref()
            .and_then(|(text, node)| condition(text, node, table, is_grpc, diagnostics));
        let content = Content {
            headers: keys.headers.clone(),
            body: keys.body.clone(),
            ..Content::default()
        };
        let read_back = keys.read_back.as_ref().map(|Flat(read_back)| read_back);
        let request = read_back.map(|read_back| &read_back.request);
        let request = content.apply_to_request(request, table, diagnostics);

        if keys.when == Moment::Response {
            let (context, help) = (
                "for responses to the load",
                "add `when = \"after\"`, or remove it",
            );
            table.no_effect(&ReadBack::SECTION.names(), context, help, diagnostics);
            table.no_effect(&["nodes"], context, help, diagnostics);
        } else if !table.has("request") {
            let help = "add the read-back request: `request = \"GET /orders/{{ id }}\"`";
            table.report_incomplete("`request` is missing for `when = \"after\"`", help, diagnostics);
        }

        let (Some(name), Some(that)) = (keys.name.clone(), that) else {
            continue;
        };
        if checks.iter().any(|check| check.name == name) {
            diagnostics.report_duplicate_name(&table.place_of("name"), "check", &name);
        }
        let read_back = read_back.filter(|_| keys.when == Moment::After);
        let after = read_back.zip(request).map(|(read_back, request)| ReadBack {
            request,
            on_all_nodes: keys.nodes == Nodes::All,
            ..read_back.clone()
        });
        checks.push(ServiceCheck {
            name,
            that,
            load: keys.load.clone(),
            after,
        });
    }
    checks
}
