//! The flow of a scenario as a flat list of instructions, so that a user's place in it is one index.

use std::ops::Range;

use tally_config::{Block, Branch, Repeat, Scenario, Think};
use tally_request::{BoundCheck, Check, ParseError, Request, Scope, Template};

use super::variables::{Assignment, assignments, indices, variable};

/// Targets are indices of instructions.
#[derive(Debug)]
pub(crate) enum Instruction {
    /// Goes on only if these variables have values.
    Require(Vec<usize>),
    /// Sends these steps at once.
    Send(Range<usize>),
    Set(Vec<Assignment>),
    /// Adds a sample of this metric to the latest request.
    Sample(String, BoundCheck),
    Pause(Think),
    /// Jumps to the first target whose cumulative weight is above a random number of the stream `salt`.
    Choose {
        salt: u64,
        targets: Vec<(u64, usize)>,
    },
    JumpUnless(BoundCheck, usize),
    Jump(usize),
    /// Begins a loop, which has an index in [`Program::loops`].
    Enter(usize),
    /// Begins the next pass of the innermost loop, or ends it and jumps to the target.
    Pass(usize),
    End,
}

#[derive(Debug)]
pub(crate) struct Loop {
    /// The steps in it.
    pub(crate) steps: Range<usize>,
    pub(crate) repeat: Option<Repeat>,
    pub(crate) each: Option<Assignment>,
    pub(crate) as_long_as: Option<BoundCheck>,
    pub(crate) until: Option<BoundCheck>,
}

#[derive(Debug, Default)]
pub(crate) struct Program {
    pub(crate) instructions: Vec<Instruction>,
    pub(crate) loops: Vec<Loop>,
    /// Where each part begins.
    pub(crate) setup: usize,
    pub(crate) login: usize,
    pub(crate) iteration: usize,
    pub(crate) teardown: usize,
    /// The variables that conditions test, and that must not keep the value of an earlier iteration.
    pub(crate) tested: Vec<usize>,
}

impl Program {
    pub(super) fn compile(spec: &Scenario, requests: &[Request], scope: &Scope) -> Result<Self, ParseError> {
        let mut compiler = Compiler {
            program: Self::default(),
            spec,
            requests,
            scope,
        };
        let [setup, login, teardown] = spec.flows_around();
        Ok(Self {
            setup: compiler.part(&setup)?,
            login: compiler.part(&login)?,
            iteration: compiler.part(&spec.flow)?,
            teardown: compiler.part(&teardown)?,
            ..compiler.program
        })
    }

    pub(crate) fn has_parallel_steps(&self) -> bool {
        self.instructions
            .iter()
            .any(|one| matches!(one, Instruction::Send(steps) if steps.len() > 1))
    }
}

struct Compiler<'a> {
    program: Program,
    spec: &'a Scenario,
    requests: &'a [Request],
    scope: &'a Scope,
}

impl Compiler<'_> {
    const fn next_index(&self) -> usize {
        self.program.instructions.len()
    }

    fn push(&mut self, instruction: Instruction) -> usize {
        self.program.instructions.push(instruction);
        self.next_index() - 1
    }

    /// Makes the next instruction the target of the one `at`.
    fn patch_jump(&mut self, at: usize) {
        let next_index = self.next_index();
        if let Instruction::Jump(target) | Instruction::JumpUnless(_, target) | Instruction::Pass(target) =
            &mut self.program.instructions[at]
        {
            *target = next_index;
        }
    }

    fn part(&mut self, flow: &[Vec<Branch>]) -> Result<usize, ParseError> {
        let start = self.next_index();
        for (salt, choice) in (0..).zip(flow) {
            self.choice(choice, salt)?;
        }
        self.push(Instruction::End);
        Ok(start)
    }

    fn flow(&mut self, flow: &[Vec<Branch>]) -> Result<(), ParseError> {
        flow.iter()
            .try_for_each(|choice| self.choice(choice, 1 << 32 | self.next_index() as u64))
    }

    fn choice(&mut self, choice: &[Branch], salt: u64) -> Result<(), ParseError> {
        if let [only] = choice {
            return self.branch(only);
        }
        // A placeholder, which becomes `Choose` once the targets are known.
        let at = self.push(Instruction::End);
        let mut sum = 0;
        let mut targets = Vec::new();
        let mut exits = Vec::new();
        for branch in choice {
            sum += u64::from(branch.weight);
            targets.push((sum, self.next_index()));
            self.branch(branch)?;
            exits.push(self.push(Instruction::Jump(0)));
        }
        for exit in exits {
            self.patch_jump(exit);
        }
        self.program.instructions[at] = Instruction::Choose { salt, targets };
        Ok(())
    }

    fn branch(&mut self, branch: &Branch) -> Result<(), ParseError> {
        let Some(block) = &branch.block else {
            for start in branch.steps.clone() {
                self.send(Range {
                    start,
                    end: start + 1,
                });
            }
            return Ok(());
        };
        let Some(condition) = self.condition(block.condition.as_ref())? else {
            return self.passes(block, branch);
        };
        let test = self.push(Instruction::JumpUnless(condition, 0));
        self.passes(block, branch)?;
        let exit = self.push(Instruction::Jump(0));
        self.patch_jump(test);
        self.flow(&block.otherwise)?;
        self.patch_jump(exit);
        Ok(())
    }

    fn condition(&mut self, check: Option<&Check>) -> Result<Option<BoundCheck>, ParseError> {
        let Some(check) = check else { return Ok(None) };
        self.program
            .tested
            .extend(indices(check.names().iter(), self.scope));
        check.bind(self.scope).map(Some)
    }

    fn passes(&mut self, block: &Block, branch: &Branch) -> Result<(), ParseError> {
        let mut loop_start = None;
        if block.is_loop() {
            self.require(block.each.as_slice(), Vec::new());
            let bound = Loop {
                steps: branch.steps.clone(),
                repeat: block.repeat,
                each: assignments(block.each.as_slice(), self.scope)?.pop(),
                as_long_as: self.condition(block.as_long_as.as_ref())?,
                until: self.condition(block.until.as_ref())?,
            };
            self.push(Instruction::Enter(self.program.loops.len()));
            self.program.loops.push(bound);
            loop_start = Some(self.push(Instruction::Pass(0)));
        }

        if !block.set.is_empty() {
            self.require(&block.set, Vec::new());
            self.push(Instruction::Set(assignments(&block.set, self.scope)?));
        }
        for metric in &block.metrics {
            self.push(Instruction::Sample(
                metric.name.clone(),
                metric.from.bind(self.scope)?,
            ));
        }

        match &block.parallel {
            Some(steps) => self.send(steps.clone()),
            None => self.flow(&block.body)?,
        }
        if let Some(think) = block.think {
            self.program.instructions.push(Instruction::Pause(think));
        }

        if let Some(loop_start) = loop_start {
            self.push(Instruction::Jump(loop_start));
            self.patch_jump(loop_start);
        }
        Ok(())
    }

    fn send(&mut self, steps: Range<usize>) {
        for index in steps.clone() {
            let step = &self.spec.steps[index];
            let checked: Vec<_> = step.check.iter().flat_map(Check::names).collect();
            let names = self.requests[index].templates().flat_map(Template::names);
            self.require(&step.set, indices(names.chain(&checked), self.scope).collect());
        }
        self.push(Instruction::Send(steps));
    }

    /// Requires the variables that `set` reads, and those that are `needed` after it.
    fn require(&mut self, set: &[(String, Template)], mut needed: Vec<usize>) {
        for (name, value) in set.iter().rev() {
            needed.retain(|other| *other != variable(name, self.scope));
            needed.extend(indices(value.names(), self.scope));
        }
        needed.sort_unstable();
        needed.dedup();
        if !needed.is_empty() {
            self.push(Instruction::Require(needed));
        }
    }
}
