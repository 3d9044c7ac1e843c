//! Reads one entry of a scenario's `steps`: a request, a group or a weighted choice, with the chance, condition and
//! loop around it.
//!
//! The layers are read from the outside in: `read_with_chance` reads `chance`, `read_conditional` reads `if` and `else`, and
//! `read_loop` reads the loop and its body. After a part that may be skipped, `rewind` forgets the variables that the
//! part has set, so that later steps cannot rely on them.

use std::ops::Range;

use tally_request::Check;

use super::{Builder, Inherited};
use crate::document::Node;
use crate::keys::{Field, FromValue as _, Table};
use crate::service::scenario::keys::{EntryKeys, OnFailure, StepKeys, Steps};
use crate::service::scenario::values::CERTAIN;
use crate::service::scenario::{Block, Branch, Capture, Flow, Group, MAX_PASSES, Repeat, flow};
use crate::service::variables::require_in_conditions;

/// How many levels of steps there may be.
const MAX_DEPTH: usize = 16;

type Entry = Table<EntryKeys>;
/// What holds on every path to some point of the scenario.
struct Guarantees {
    /// The variables that are set.
    variables: Vec<String>,
    /// Whether a request has been sent.
    has_sent: bool,
}

impl Builder<'_> {
    fn guarantees(&self) -> Guarantees {
        Guarantees {
            variables: self.certainly_set.clone(),
            has_sent: self.has_sent,
        }
    }

    /// Restores the guarantees of an `earlier` point, and returns those that it replaces.
    fn rewind(&mut self, earlier: &Guarantees) -> Guarantees {
        let replaced = self.guarantees();
        self.certainly_set.clone_from(&earlier.variables);
        self.has_sent = earlier.has_sent;
        replaced
    }

    /// Adds an entry of a list of steps, as a choice.
    pub(super) fn read_entry(&mut self, entry: &Entry) -> Vec<Branch> {
        let help = "list the alternatives in `one_of = [{ weight = 3, request = \"...\" }, ...]`";
        entry.refuse(&["weight"], help, self.diagnostics);
        self.read_with_chance(entry)
    }

    /// Reads an entry. A `chance` makes two weighted branches of it: one that takes the entry, and one that skips it or
    /// takes `else`.
    fn read_with_chance(&mut self, entry: &Entry) -> Vec<Branch> {
        let before = self.guarantees();
        let start = self.requests.len();
        let choice = self.read_conditional(entry);
        // If the entry has an `if`, its `else` belongs to that.
        let has_else_for_chance = entry.has("else") && !entry.has("if");
        let chance = entry.keys.chance.map(|chance| chance.0);
        let Some(weight) = chance.filter(|chance| *chance < CERTAIN) else {
            if has_else_for_chance {
                entry.no_effect(
                    &["else"],
                    "in a step that is always taken",
                    "add `if`, or a `chance` below 1",
                    self.diagnostics,
                );
            }
            return choice;
        };
        if weight == 0 {
            entry
                .invalid("chance", "F0205", "this step is never taken", self.diagnostics)
                .label("here")
                .help("write at least 0.000001");
        }

        let else_start = self.requests.len();
        let skipped = if has_else_for_chance {
            let body = self.read_else(entry, &before);
            Branch {
                block: Some(Box::new(Block {
                    body,
                    ..Block::default()
                })),
                ..Branch::plain(else_start..self.requests.len())
            }
        } else {
            self.rewind(&before);
            Branch::plain(0..0)
        };
        vec![
            into_branch(weight, choice, start..else_start),
            Branch {
                weight: CERTAIN - weight,
                ..skipped
            },
        ]
    }

    /// Applies the settings that the steps inside `entry` inherit. Returns the previous settings, for the caller to
    /// restore.
    fn enter(&mut self, entry: &Entry) -> Inherited {
        let keys = &entry.keys;
        let outer = self.inherited.clone();
        self.inherited.depth += 1;
        self.inherited.continues = keys
            .on_failure
            .map_or(outer.continues, |action| action == OnFailure::Continue);
        self.inherited.is_optional |= keys.optional;
        outer
    }

    /// Reads the `else` of an entry, starting from the state `before` that entry. Afterwards, a variable is certainly
    /// set only if both branches set it.
    fn read_else(&mut self, entry: &Entry, before: &Guarantees) -> Flow {
        let after_then = self.rewind(before);
        let outer = self.enter(entry);
        let entries = self.nested_entries("else", entry.keys.otherwise.as_ref(), entry);
        let flow = entries.iter().map(|entry| self.read_entry(entry)).collect();
        self.certainly_set
            .retain(|name| after_then.variables.contains(name));
        self.has_sent &= after_then.has_sent;
        self.inherited = outer;
        flow
    }

    /// Reads an entry with its `if` and `else`. The callers handle `chance` and `weight`.
    fn read_conditional(&mut self, entry: &Entry) -> Vec<Branch> {
        let keys = &entry.keys;
        let outer = self.enter(entry);
        let start = self.requests.len();
        if let Some(part) = outer.part {
            let unused: &[&str] = if part == "login" {
                &["effect"]
            } else {
                &["effect", "parallel", "metric", "tolerate", "optional"]
            };
            entry.no_effect(unused, &format!("in `{part}`"), "remove it", self.diagnostics);
        }
        entry.refuse_without(&["parallel"], "steps", self.diagnostics);

        self.inherited.name = keys.name.clone().or_else(|| outer.name.clone());
        let before = self.guarantees();
        let is_refused = self.refuse_loop_variable(entry);
        let condition = if is_refused {
            None
        } else {
            self.read_guard(keys.condition.as_ref(), entry)
        };
        let mut block = Block {
            condition,
            ..self.read_loop(entry)
        };
        self.inherited = outer;
        if entry.has("if") {
            block.otherwise = self.read_else(entry, &before);
        }

        let steps = start..self.requests.len();
        let mut body = std::mem::take(&mut block.body);
        // A block that has nothing but its body is unwrapped where possible.
        let has_only_body = block == Block::default();
        if has_only_body && flow::is_plain(&body) {
            vec![Branch::plain(steps)]
        } else if has_only_body && body.len() == 1 {
            body.remove(0)
        } else {
            vec![Branch {
                block: Some(Box::new(Block { body, ..block })),
                ..Branch::plain(steps)
            }]
        }
    }

    /// Reads a condition of the flow.
    fn read_condition(&mut self, written: Option<&(String, Node)>, entry: &Entry) -> Option<Check> {
        let written = written?;
        let (_, node) = written;
        let check = self.read_expression(written, self.is_grpc(), entry)?;
        if check.asks_response() && !self.has_sent {
            self.diagnostics
                .at(&node.place, "F0461", "there may be no response yet")
                .label("tested before the request")
                .help("put a step before it, or use `until`, which is tested after the request");
        }
        self.refuse_unassigned(&check, node);
        Some(check)
    }

    /// Refuses a condition that never holds, because it needs a variable that nothing before it sets.
    fn refuse_unassigned(&mut self, check: &Check, node: &Node) {
        // A later pass or a second login also sees what later entries have set.
        if self.inherited.is_looped_or_parallel || self.inherited.part == Some("login") {
            return;
        }

        let unassigned = check.required_variables().into_iter().find(|name| {
            self.load.variables.contains(name)
                && !self.certainly_set.contains(name)
                && !self.possibly_set.contains(name)
        });
        if let Some(name) = unassigned {
            self.diagnostics
                .at(
                    &node.place,
                    "F0461",
                    format!("`{name}` is tested before it is set"),
                )
                .label("never holds")
                .help("set it in an earlier step, or in `login` to keep it between iterations");
        }
    }

    /// Refuses an `if` on the variable of the same entry's `each`. Returns whether there is one.
    fn refuse_loop_variable(&mut self, entry: &Entry) -> bool {
        let (Some((text, node)), Some(each)) = (&entry.keys.condition, entry.keys.each.first()) else {
            return false;
        };
        let names = Check::try_from(text.clone()).map_or_default(|check| check.names());

        let is_tested = names
            .iter()
            .any(|name| name.as_variable() == Some(each.name.as_str()));
        if is_tested {
            self.diagnostics
                .at(
                    &node.place,
                    "F0461",
                    format!("`if` is tested before `each` sets `{}`", each.name),
                )
                .label("tested once, before the loop")
                .help("to skip elements, move `if` and the request into `steps = [{ ... }]` of this entry");
        }
        is_tested
    }

    /// Like [`Self::read_condition`], for `if` and `while`. The variables that the condition needs in order to be true
    /// count as set in the steps that it guards.
    fn read_guard(&mut self, written: Option<&(String, Node)>, entry: &Entry) -> Option<Check> {
        let check = self.read_condition(written, entry)?;
        let required = check.required_variables().into_iter();
        self.certainly_set
            .extend(required.filter(|name| self.load.variables.contains(name)));
        Some(check)
    }

    /// The loop of an entry, with its body.
    fn read_loop(&mut self, entry: &Entry) -> Block {
        let keys = &entry.keys;
        let before = self.guarantees();
        let start = self.requests.len();
        entry.refuse_together(
            ["each", "repeat"],
            "a loop has `each` or `repeat`, not both",
            "nest one in the `steps` of the other",
            self.diagnostics,
        );

        let mut block = Block {
            repeat: keys.repeat,
            each: self.read_assignments(&keys.each).pop(),
            as_long_as: self.read_guard(keys.as_long_as.as_ref(), entry),
            ..Block::default()
        };
        let is_literal_list = block
            .each
            .as_ref()
            .is_some_and(|(_, list)| list.names().next().is_none());
        // `each` has one variable. A list without placeholders is known now, so its length is checked too.
        if keys.each.len() > 1 || is_literal_list && !matches!(block.each_value_count(), Some(1..=MAX_PASSES))
        {
            let help =
                r#"write `each.page = "1..5"`, `each.size = ["S", "M"]` or `each.item = "{{ items }}"`"#;
            self.diagnostics
                .at(
                    &entry.key_place("each"),
                    "F0205",
                    format!("`each` gives one variable 1 to {MAX_PASSES} values"),
                )
                .label("here")
                .help(help);
        }

        let is_inside_loop_or_parallel = self.inherited.is_looped_or_parallel;
        let is_inside_parallel = self.inherited.is_parallel;
        self.inherited.is_parallel |= keys.parallel;
        // `block.until` is read only after the body, whose captures it may use.
        let is_loop = block.is_loop() || entry.has("until");
        self.inherited.is_looped_or_parallel |= is_loop || keys.parallel;
        let is_group = entry.has("steps") || entry.has("one_of");
        // An entry may only set variables, pause or take samples. With any other key of a step, it needs a request.
        let has_no_request = ["set", "think", "metric"].iter().any(|key| entry.has(key))
            && StepKeys::SECTION
                .all_keys(&[])
                .iter()
                .all(|key| key.name == "metric" || !entry.has(key.name));
        if is_group {
            entry.refuse_all(
                StepKeys::SECTION,
                "move it into one of the steps",
                self.diagnostics,
            );
        }

        if is_group || has_no_request {
            block.set = self.read_assignments(&keys.set);
            block.think = keys.think;
            if !is_group && entry.has("metric") {
                block.metrics = self.read_standalone_metrics(entry);
            }
            block.body = self.read_group(entry);
            block.parallel = keys.parallel.then_some(start..self.requests.len());
            let is_in_iteration = self.inherited.part.is_none();
            if is_group
                && is_in_iteration
                && let Some(name) = &keys.name
            {
                self.scenario.groups.push(Group {
                    name: name.clone(),
                    steps: start..self.requests.len(),
                    is_repeated: is_inside_loop_or_parallel || is_loop,
                });
            }
        } else {
            self.read_step(entry);
            block.body = vec![vec![Branch::plain(start..self.requests.len())]];
        }
        self.inherited.is_looped_or_parallel = is_inside_loop_or_parallel;
        self.inherited.is_parallel = is_inside_parallel;

        block.until = self.read_condition(keys.until.as_ref(), entry);
        // These loops may make no pass at all, so nothing that the body does is certain.
        if entry.has("while")
            || matches!(block.repeat, Some(Repeat::Times(0, _)))
            || block.each.is_some() && block.each_value_count().is_none()
        {
            self.rewind(&before);
        }
        block
    }

    /// The metrics of an entry without a request.
    fn read_standalone_metrics(&mut self, entry: &Entry) -> Vec<Capture> {
        if !self.has_sent {
            self.diagnostics
                .at(
                    &entry.key_place("metric"),
                    "F0461",
                    "there may be no response yet",
                )
                .label("a sample is recorded with the latest response")
                .help("move it into the first step, or behind it");
        }
        require_in_conditions(&["metric"], entry, &self.certainly_set, self.diagnostics);
        let step_keys = &entry.keys.step.0;
        self.read_metrics(&step_keys.response.0, self.is_grpc(), entry)
    }

    /// The `steps` or the `one_of` of an entry.
    fn read_group(&mut self, entry: &Entry) -> Flow {
        entry.refuse_together(
            ["steps", "one_of"],
            "a step has `steps` or `one_of`, not both",
            "nest one in the other",
            self.diagnostics,
        );
        let keys = &entry.keys;
        let before = self.guarantees();
        if entry.has("one_of") {
            let mut branches = Vec::new();
            // The variables that every branch sets, and whether every branch sends a request.
            let mut common = Guarantees {
                variables: self.load.variables.to_vec(),
                has_sent: true,
            };
            for table in &self.nested_entries("one_of", keys.one_of.as_ref(), entry) {
                let start = self.requests.len();
                let choice = self.read_with_chance(table);
                branches.push(into_branch(table.keys.weight, choice, start..self.requests.len()));
                let after_branch = self.rewind(&before);
                common
                    .variables
                    .retain(|name| after_branch.variables.contains(name));
                common.has_sent &= after_branch.has_sent;
            }
            self.rewind(&common);
            return vec![branches];
        }

        let mut body = Vec::new();
        let mut captured = Vec::new();
        for table in &self.nested_entries("steps", keys.steps.as_ref(), entry) {
            body.push(self.read_entry(table));
            if keys.parallel {
                // None of these requests can use the response to another, so their variables are held back until the end.
                let first_new = before.variables.len().min(self.certainly_set.len());
                captured.extend(self.certainly_set.drain(first_new..));
                let just_read = &body[body.len() - 1..];
                let is_single_request =
                    flow::is_plain(just_read) && table.has("request") && !table.has("think");
                if !is_single_request {
                    self.diagnostics
                        .at(&table.place, "F0210", "parallel steps are single requests")
                        .label("in this step")
                        .help("move conditions, loops and pauses to the group");
                }
            }
        }
        self.certainly_set.extend(captured);
        body
    }

    /// The entries under `key`.
    fn nested_entries(&mut self, key: &str, node: Option<&Node>, entry: &Entry) -> Vec<Entry> {
        let Some(node) = node else { return Vec::new() };
        if self.inherited.depth == MAX_DEPTH {
            self.diagnostics
                .at(
                    &entry.key_place(key),
                    "F0205",
                    format!("steps are nested at most {MAX_DEPTH} deep"),
                )
                .label("too deep")
                .help("join conditions with `&&`");
            return Vec::new();
        }
        if node.elements().is_empty() {
            entry.report_incomplete(
                format!("`{key}` is empty"),
                "add `{ request = \"GET /\" }`",
                self.diagnostics,
            );
        }
        let field = Field {
            parent: entry,
            name: key,
            kind: Steps::KIND,
            node,
        };
        Steps::from_value(&field, self.diagnostics).map_or_else(Vec::new, |steps| steps.0)
    }
}

/// Wraps `choice`, which covers `steps`, as a single branch of an enclosing choice.
fn into_branch(weight: u32, mut choice: Vec<Branch>, steps: Range<usize>) -> Branch {
    if choice.len() == 1 {
        return Branch {
            weight,
            ..choice.remove(0)
        };
    }
    Branch {
        weight,
        steps,
        block: Some(Box::new(Block {
            body: vec![choice],
            ..Block::default()
        })),
    }
}
