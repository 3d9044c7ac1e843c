//! Decides which operations are sent, arranges them in loads, and keeps the reason for each that is not.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crate::choice::{Choice, choose};
use crate::document::Document;
use crate::error::{Error, LeftOut, Reason};
use crate::life::{Effect, Life, Step};
use crate::operation::{self, Operation};
use crate::request::{Builder, Request};
use crate::resource::Resources;
use crate::sample::Needs;
use crate::security;
use crate::settings::Settings;
use crate::words::label;

/// The most loads of an experiment, and the most reads in one of them.
const MAX_LOADS: usize = 40;
const MAX_READS: usize = 50;
/// The most other items that a request may need.
const MAX_PARENTS: usize = 8;
/// The most bytes of all requests, which leaves room for escapes and comments in a file of 1 MiB.
const MAX_BYTES: usize = 128 << 10;

/// A scenario.
pub(crate) struct Load {
    pub(crate) name: String,
    pub(crate) steps: Vec<Step>,
    /// The reads of the items that it writes.
    pub(crate) read_backs: Vec<Step>,
    /// Whether no step depends on another, so that all are tried even if one fails.
    pub(crate) is_independent: bool,
}

/// What an experiment sends, and what not.
pub(crate) struct Plan {
    pub(crate) loads: Vec<Load>,
    /// How many operations the loads send.
    pub(crate) operations: usize,
    pub(crate) left_out: Vec<LeftOut>,
    pub(crate) variables: BTreeMap<String, String>,
}

/// What one attempt at a plan takes without its being named.
#[derive(Clone, Copy)]
struct Scope {
    reads: bool,
    /// Operations that need a value from the user.
    values: bool,
}

struct Planner<'a, 'd> {
    builder: &'a Builder<'a, 'd>,
    operations: &'d [Operation<'d>],
    choices: &'a [Choice],
    /// By resource, worked out when first needed.
    lives: BTreeMap<usize, Result<Rc<Life>, Reason>>,
    scope: Scope,
    loads: Vec<Load>,
    bytes: usize,
    /// By operation. The reason of one that is sent after all is ignored.
    reasons: BTreeMap<usize, Reason>,
}

impl Plan {
    pub(crate) fn new(document: &Document, settings: &Settings, base_path: &str) -> Result<Self, Error> {
        let (operations, mut left_out) = operation::all(document);
        if operations.is_empty() {
            return Err(left_out.pop().map_or(Error::NoOperations, Error::NothingToSend));
        }
        let choices = choose(&operations, settings)?;
        // Who chooses only reads expects that nothing is created for them.
        let writes = operations
            .iter()
            .zip(&choices)
            .any(|(operation, choice)| *choice >= Choice::Chosen && !operation.only_reads());
        let usable: Vec<usize> = (0..operations.len())
            .filter(|index| writes && choices[*index] != Choice::Skipped)
            .collect();
        let builder = Builder {
            resources: &Resources::find(&operations, &usable),
            base_path,
            headers: &settings.headers,
            is_secured: operations.iter().any(security::is_required),
        };
        let mut planner = Planner {
            builder: &builder,
            operations: &operations,
            choices: &choices,
            lives: BTreeMap::new(),
            scope: Scope {
                reads: false,
                values: false,
            },
            loads: Vec::new(),
            bytes: 0,
            reasons: BTreeMap::new(),
        };
        // The first scope that yields a load is taken, so that the experiment asks as little as it can of its user.
        let has_choice = !settings.only.is_empty();
        for (reads, values) in [
            (has_choice, false),
            (has_choice, true),
            (true, false),
            (true, true),
        ] {
            if planner.loads.is_empty() {
                planner.attempt(Scope { reads, values });
            }
        }

        let reads_back = planner.loads.iter().any(|load| !load.read_backs.is_empty());
        if writes && !reads_back && !settings.command.is_empty() {
            return Err(Error::NoReadBack);
        }

        let steps = || planner.loads.iter().flat_map(|load| &load.steps);
        let sent: BTreeSet<usize> = steps().filter_map(|step| step.operation).collect();
        let mut needs = Needs::default();
        steps().for_each(|step| needs.add(&step.request.needs));
        left_out.extend(
            (0..operations.len())
                .filter(|index| !sent.contains(index))
                .map(|index| LeftOut {
                    operation: operations[index].title(),
                    reason: planner.reason(index),
                }),
        );
        let mut loads = planner.loads;
        if loads.is_empty() {
            if let Some(chosen) = left_out
                .iter()
                .find(|left| has_choice && left.reason != Reason::NotChosen)
            {
                return Err(Error::NothingToSend(chosen.clone()));
            }
            let request = Request::of_base(&builder);
            let name = "base-url".to_owned();
            loads.push(Load::of(
                name.clone(),
                vec![Step {
                    name,
                    request,
                    ..Step::default()
                }],
            ));
        }
        Ok(Self {
            loads,
            operations: sent.len(),
            left_out,
            variables: needs.credentials.into_iter().chain(needs.values).collect(),
        })
    }
}

impl Load {
    const fn of(name: String, steps: Vec<Step>) -> Self {
        Self {
            name,
            steps,
            read_backs: Vec::new(),
            is_independent: false,
        }
    }
}

impl Planner<'_, '_> {
    fn attempt(&mut self, scope: Scope) {
        self.scope = scope;
        self.reasons.clear();
        let resources = &self.builder.resources.all;
        // Parents come first, and so are kept if the experiment gets full.
        let mut order: Vec<usize> = (0..resources.len()).collect();
        order.sort_by_key(|index| (resources[*index].inherited, resources[*index].read));
        for index in order {
            let resource = &resources[index];
            let writes = || {
                resource
                    .updates
                    .iter()
                    .chain(&resource.delete)
                    .chain([&resource.create])
                    .copied()
            };
            let choice = writes()
                .map(|write| self.choices[write])
                .max()
                .unwrap_or(Choice::Unchosen);
            if choice >= Choice::Chosen
                && let Err(reason) = self.add_resource(index, choice)
            {
                self.reasons.extend(writes().map(|write| (write, Reason::NoItem)));
                self.reasons.insert(resource.create, reason);
            }
        }

        let sent: BTreeSet<_> = self
            .loads
            .iter()
            .flat_map(|load| &load.steps)
            .filter_map(|step| step.operation)
            .collect();
        for (index, operation) in self
            .operations
            .iter()
            .enumerate()
            .filter(|(index, _)| !sent.contains(index))
        {
            let is_wanted = match self.choices[index] {
                Choice::Named => true,
                Choice::Chosen => scope.reads && operation.only_reads(),
                Choice::Skipped | Choice::Unchosen => false,
            };
            if is_wanted && let Err(reason) = self.add_operation(index) {
                self.reasons.insert(index, reason);
            }
        }
    }

    /// Why the operation `index` is not sent.
    fn reason(&self, index: usize) -> Reason {
        match self.reasons.get(&index) {
            _ if self.choices[index] < Choice::Chosen => Reason::NotChosen,
            Some(reason) => reason.clone(),
            None if self.operations[index].only_reads() => Reason::OnlyReads,
            None => Reason::MayHarm,
        }
    }

    /// Adds the load that takes an item of the resource `index` through its life.
    fn add_resource(&mut self, index: usize, choice: Choice) -> Result<(), Reason> {
        self.make_room(&[], true)?;
        let mut items = Vec::new();
        self.require(index, choice, &mut Vec::new(), &mut items)?;
        let life = self.life(index)?;
        let mut changes: Vec<Step> = Vec::new();
        for (operation, step) in life
            .changes
            .iter()
            .filter(|(operation, _)| self.choices[*operation] >= Choice::Chosen)
        {
            // One update is enough to see whether updates are kept.
            if changes
                .iter()
                .any(|known| step.as_ref().is_ok_and(|step| step.effect == known.effect))
            {
                self.reasons.insert(*operation, Reason::OtherUpdate);
                continue;
            }
            let mut with_its_needs = items.clone();
            let step = step.clone().and_then(|step| {
                let choice = choice.max(self.choices[*operation]);
                self.satisfy(&step.request.needs, choice, &mut Vec::new(), &mut with_its_needs)
                    .map(|()| step)
            });
            match step {
                Ok(step) => {
                    changes.push(step);
                    items = with_its_needs;
                }
                Err(reason) => drop(self.reasons.insert(*operation, reason)),
            }
        }

        let mut steps = self.creations(&items)?;
        for step in steps
            .iter_mut()
            .filter(|step| step.operation == life.create.operation)
        {
            step.effect = Some(Effect::Write);
        }
        steps.extend(changes);
        self.make_room(&steps, true)?;
        self.loads.push(Load {
            read_backs: vec![life.read.clone()],
            ..Load::of(self.builder.resources.all[index].name.clone(), steps)
        });
        Ok(())
    }

    /// Adds an operation that is no part of a life. Reads that need the same items share a load; a write gets its own.
    fn add_operation(&mut self, index: usize) -> Result<(), Reason> {
        self.make_room(&[], false)?;
        let operation = &self.operations[index];
        let request = self.builder.build(index, None, &[])?;
        let mut items = Vec::new();
        self.satisfy(&request.needs, self.choices[index], &mut Vec::new(), &mut items)?;
        let route = format!("{} {}", operation.method, operation.path);
        let mut step = Step {
            name: label(if operation.id().is_empty() {
                &route
            } else {
                operation.id()
            }),
            operation: Some(index),
            request,
            ..Step::default()
        };

        let owner = items.last().map(|item| &self.builder.resources.all[*item].name);
        let load_name = match owner {
            _ if !operation.only_reads() => format!("call-{}", step.name),
            Some(name) => format!("{name}-reads"),
            None => "reads".to_owned(),
        };
        let mut steps = self.creations(&items)?;
        let begins_alike = |load: &Load| {
            load.steps
                .iter()
                .zip(&steps)
                .all(|(a, b)| a.operation == b.operation)
        };
        let shared = self.loads.iter().position(|load| {
            operation.only_reads()
                && load.name == load_name
                && load.read_backs.is_empty()
                && begins_alike(load)
        });
        // Steps of one name would be counted together.
        let earlier = shared.map_or(&steps, |shared| &self.loads[shared].steps);
        if earlier.len() >= MAX_READS {
            return Err(Reason::Full);
        } else if earlier.iter().any(|other| other.name == step.name) {
            step.name = format!("{}-{index}", step.name);
        }

        if let Some(shared) = shared {
            self.make_room(std::slice::from_ref(&step), false)?;
            self.loads[shared].steps.push(step);
        } else {
            steps.push(step);
            self.make_room(&steps, true)?;
            let is_taken = self.loads.iter().any(|load| load.name == load_name);
            let name = if is_taken {
                format!("{}-{index}", label(&load_name))
            } else {
                load_name
            };
            self.loads.push(Load {
                is_independent: items.is_empty(),
                ..Load::of(name, steps)
            });
        }
        Ok(())
    }

    /// Counts `steps` towards the size of the experiment. Fails if they, or a new load, do not fit.
    fn make_room(&mut self, steps: &[Step], is_new_load: bool) -> Result<(), Reason> {
        if self.bytes > MAX_BYTES || (is_new_load && self.loads.len() >= MAX_LOADS) {
            return Err(Reason::Full);
        }
        self.bytes += steps.iter().map(|step| step.request.bytes()).sum::<usize>();
        Ok(())
    }

    fn life(&mut self, index: usize) -> Result<Rc<Life>, Reason> {
        let life = self.lives.entry(index);
        life.or_insert_with(|| Life::of(self.builder, index).map(Rc::new))
            .clone()
    }

    /// The steps that create the `items`. Each is read at once, so that nothing is done to an item that lacks its mark.
    fn creations(&mut self, items: &[usize]) -> Result<Vec<Step>, Reason> {
        let mut steps = Vec::new();
        for &item in items {
            let life = self.life(item)?;
            steps.extend([
                Step {
                    effect: None,
                    ..life.create.clone()
                },
                life.read.clone(),
            ]);
        }
        Ok(steps)
    }

    /// Appends the resource `index` to `items`, after all that it needs. `waiting` has the resources that need it.
    fn require(
        &mut self,
        index: usize,
        choice: Choice,
        waiting: &mut Vec<usize>,
        items: &mut Vec<usize>,
    ) -> Result<(), Reason> {
        if items.contains(&index) {
            return Ok(());
        }
        if waiting.contains(&index) || waiting.len() + items.len() > MAX_PARENTS {
            return Err(Reason::Circular);
        }
        let life = self.life(index)?;
        if life.is_sensitive && choice != Choice::Named {
            return Err(Reason::Sensitive);
        }
        waiting.push(index);
        self.satisfy(&life.create.request.needs, choice, waiting, items)?;
        self.satisfy(&life.read.request.needs, choice, waiting, items)?;
        waiting.pop();
        items.push(index);
        Ok(())
    }

    /// Like [`Self::require`], for all that a request needs.
    fn satisfy(
        &mut self,
        needs: &Needs,
        choice: Choice,
        waiting: &mut Vec<usize>,
        items: &mut Vec<usize>,
    ) -> Result<(), Reason> {
        if !needs.values.is_empty() && !self.scope.values && choice != Choice::Named {
            return Err(Reason::NeedsValue);
        }
        for &item in &needs.items {
            self.require(item, choice, waiting, items)
                .map_err(|reason| match reason {
                    Reason::Circular => reason,
                    _ => Reason::NeedsItem(self.operations[self.builder.resources.all[item].create].title()),
                })?;
        }
        Ok(())
    }
}
