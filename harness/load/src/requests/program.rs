//! The flow of a scenario as a flat list of instructions, so that a user's place in it is one index.

use std::ops::Range;

use tally_config::{Block, Branch, Repeat, Scenario, Think};
use tally_request::{BoundCheck, Check, ParseError, Request, Scope, Template};

use super::variables::{Assignment, bind_assignments, variable_index, variable_indices};

/// The target of a forward jump until the real one is known.
const UNPATCHED: usize = 0;

/// One action of a virtual user. Jump targets are indices of instructions; steps and variables are given by index too.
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
        /// The cumulative weight and the first instruction of each branch.
        targets: Vec<(u64, usize)>,
    },
    JumpUnless(BoundCheck, usize),
    Jump(usize),
    /// Begins a loop, which has an index in [`Program::loops`].
    EnterLoop(usize),
    /// Begins the next pass of the innermost loop, or ends it and jumps to the target.
    NextPass(usize),
    End,
}

#[derive(Debug)]
pub(crate) struct Loop {
    pub(crate) steps: Range<usize>,
    pub(crate) repeat: Option<Repeat>,
    /// The loop variable, and the list whose elements it takes.
    pub(crate) each: Option<Assignment>,
    /// The `while` condition.
    pub(crate) as_long_as: Option<BoundCheck>,
    pub(crate) until: Option<BoundCheck>,
}

impl Loop {
    /// Whether a `while` or an `until` may end it.
    pub(crate) const fn has_condition(&self) -> bool {
        self.until.is_some() || self.as_long_as.is_some()
    }
}

#[derive(Debug, Default)]
pub(crate) struct Program {
    pub(crate) instructions: Vec<Instruction>,
    pub(crate) loops: Vec<Loop>,
    /// The index of the first instruction of the setup. The next three fields give the same for the other parts.
    pub(crate) setup_start: usize,
    pub(crate) login_start: usize,
    pub(crate) iteration_start: usize,
    pub(crate) teardown_start: usize,
    /// The variables that conditions test, and that must not keep the value of an earlier iteration.
    pub(crate) condition_variables: Vec<usize>,
}

impl Program {
    pub(super) fn compile(spec: &Scenario, requests: &[Request], scope: &Scope) -> Result<Self, ParseError> {
        let mut compiler = Compiler {
            program: Self::default(),
            spec,
            requests,
            scope,
        };
        let [setup, login, teardown] = spec.setup_login_teardown();
        Ok(Self {
            setup_start: compiler.compile_part(&setup)?,
            login_start: compiler.compile_part(&login)?,
            iteration_start: compiler.compile_part(&spec.flow)?,
            teardown_start: compiler.compile_part(&teardown)?,
            ..compiler.program
        })
    }

    pub(crate) fn has_parallel_steps(&self) -> bool {
        self.instructions
            .iter()
            .any(|instruction| matches!(instruction, Instruction::Send(steps) if steps.len() > 1))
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

    /// Appends an instruction and returns its index.
    fn push(&mut self, instruction: Instruction) -> usize {
        self.program.instructions.push(instruction);
        self.next_index() - 1
    }

    /// Points the jump at index `at`, which was pushed with the target [`UNPATCHED`], to the next instruction.
    fn patch_jump(&mut self, at: usize) {
        let next_index = self.next_index();
        if let Instruction::Jump(target)
        | Instruction::JumpUnless(_, target)
        | Instruction::NextPass(target) = &mut self.program.instructions[at]
        {
            *target = next_index;
        }
    }

    /// Compiles the setup, login, iteration or teardown, and returns the index of its first instruction.
    fn compile_part(&mut self, flow: &[Vec<Branch>]) -> Result<usize, ParseError> {
        let start = self.next_index();
        for (salt, choice) in (0..).zip(flow) {
            self.compile_choice(choice, salt)?;
        }
        self.push(Instruction::End);
        Ok(start)
    }

    /// Compiles a nested flow. Bit 32 keeps the salts of its random choices apart from those of the top level.
    fn compile_flow(&mut self, flow: &[Vec<Branch>]) -> Result<(), ParseError> {
        flow.iter()
            .try_for_each(|choice| self.compile_choice(choice, 1 << 32 | self.next_index() as u64))
    }

    fn compile_choice(&mut self, choice: &[Branch], salt: u64) -> Result<(), ParseError> {
        if let [only] = choice {
            return self.compile_branch(only);
        }
        // A placeholder, which becomes `Choose` once the targets are known.
        let at = self.push(Instruction::End);
        let mut cumulative_weight = 0;
        let mut targets = Vec::new();
        let mut exits = Vec::new();
        for branch in choice {
            cumulative_weight += u64::from(branch.weight);
            targets.push((cumulative_weight, self.next_index()));
            self.compile_branch(branch)?;
            exits.push(self.push(Instruction::Jump(UNPATCHED)));
        }
        for exit in exits {
            self.patch_jump(exit);
        }
        self.program.instructions[at] = Instruction::Choose { salt, targets };
        Ok(())
    }

    fn compile_branch(&mut self, branch: &Branch) -> Result<(), ParseError> {
        let Some(block) = &branch.block else {
            for start in branch.steps.clone() {
                self.emit_send(Range {
                    start,
                    end: start + 1,
                });
            }
            return Ok(());
        };
        let Some(condition) = self.bind_condition(block.condition.as_ref())? else {
            return self.compile_block(block, branch);
        };
        let jump_to_otherwise = self.push(Instruction::JumpUnless(condition, UNPATCHED));
        self.compile_block(block, branch)?;
        let exit = self.push(Instruction::Jump(UNPATCHED));
        self.patch_jump(jump_to_otherwise);
        self.compile_flow(&block.otherwise)?;
        self.patch_jump(exit);
        Ok(())
    }

    /// Binds a condition, and adds its variables to [`Program::condition_variables`].
    fn bind_condition(&mut self, check: Option<&Check>) -> Result<Option<BoundCheck>, ParseError> {
        let Some(check) = check else { return Ok(None) };
        self.program
            .condition_variables
            .extend(variable_indices(check.names().iter(), self.scope));
        check.bind(self.scope).map(Some)
    }

    /// Compiles the content of a block, inside a loop if the block repeats.
    fn compile_block(&mut self, block: &Block, branch: &Branch) -> Result<(), ParseError> {
        let mut loop_start = None;
        if block.is_loop() {
            self.emit_require(block.each.as_slice(), Vec::new());
            let bound = Loop {
                steps: branch.steps.clone(),
                repeat: block.repeat,
                each: bind_assignments(block.each.as_slice(), self.scope)?.pop(),
                as_long_as: self.bind_condition(block.as_long_as.as_ref())?,
                until: self.bind_condition(block.until.as_ref())?,
            };
            self.push(Instruction::EnterLoop(self.program.loops.len()));
            self.program.loops.push(bound);
            loop_start = Some(self.push(Instruction::NextPass(UNPATCHED)));
        }

        if !block.set.is_empty() {
            self.emit_require(&block.set, Vec::new());
            self.push(Instruction::Set(bind_assignments(&block.set, self.scope)?));
        }
        for metric in &block.metrics {
            self.push(Instruction::Sample(
                metric.name.clone(),
                metric.from.bind(self.scope)?,
            ));
        }

        match &block.parallel {
            Some(steps) => self.emit_send(steps.clone()),
            None => self.compile_flow(&block.body)?,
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

    fn emit_send(&mut self, steps: Range<usize>) {
        for index in steps.clone() {
            let step = &self.spec.steps[index];
            let checked: Vec<_> = step.check.iter().flat_map(Check::names).collect();
            let names = self.requests[index].templates().flat_map(Template::names);
            self.emit_require(
                &step.set,
                variable_indices(names.chain(&checked), self.scope).collect(),
            );
        }
        self.push(Instruction::Send(steps));
    }

    /// Emits a `Require` for the variables that must have a value before the assignments in `set` run: those that they
    /// read, and those `needed` afterwards, unless `set` assigns them first.
    fn emit_require(&mut self, set: &[(String, Template)], mut needed: Vec<usize>) {
        for (name, value) in set.iter().rev() {
            needed.retain(|other| *other != variable_index(name, self.scope));
            needed.extend(variable_indices(value.names(), self.scope));
        }
        needed.sort_unstable();
        needed.dedup();
        if !needed.is_empty() {
            self.push(Instruction::Require(needed));
        }
    }
}
