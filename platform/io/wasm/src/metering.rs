//! Makes the engine charge fuel only for code that runs.
//!
//! When a guest enters a function, a `loop` or an arm of an `if`, the engine charges for all of its code, even for what a branch
//! then skips. An interpreter would pay for every opcode at each step. So code that can be skipped is put into a *wrapper*: a `loop`
//! that nothing branches to, and that is therefore paid for when it is reached.
//!
//! Entering a wrapper costs one unit. In return, each holds an instruction that [`operator_costs`] makes free. So no call
//! needs more fuel than it would without wrappers at one unit per instruction.
//!
//! `wasm-instrument` would add a function call to every block, and a second meter beside the one that pauses a call.

use wasmi::OperatorCost;
use wasmparser::{
    BlockType, FuncValidator, FuncValidatorAllocations, FunctionBody, Operator, Parser, RefType, ValType,
    ValidPayload, Validator, ValidatorResources, WasmFeatures, WasmModuleResources as _,
};

use crate::binary::{CODE_SECTION, MODULE_HEADER, push_leb128, push_section, push_sized, sections};

const LOOP: u8 = 0x03;
const END: u8 = 0x0b;
const BR: u8 = 0x0c;
const BR_IF: u8 = 0x0d;
const BR_TABLE: u8 = 0x0e;
/// The type of a block without parameters and results.
const EMPTY_TYPE: u8 = 0x40;

/// The engine's costs, without those of the instructions that pay for a wrapper. Nearly every statement has one.
pub(crate) fn operator_costs() -> OperatorCost {
    OperatorCost {
        local_get: 0,
        i32_const: 0,
        i64_const: 0,
        br: 0,
        ..OperatorCost::default()
    }
}

fn is_free(operator: &Operator<'_>) -> bool {
    matches!(
        operator,
        Operator::LocalGet { .. }
            | Operator::I32Const { .. }
            | Operator::I64Const { .. }
            | Operator::Br { .. }
    )
}

/// The module with wrappers, and nothing else changed; none if it is invalid.
pub(crate) fn with_wrappers(module: &[u8]) -> Option<Vec<u8>> {
    // None of these features adds an instruction that has a label.
    let features = WasmFeatures::WASM2 | WasmFeatures::TAIL_CALL | WasmFeatures::EXTENDED_CONST;
    let mut validator = Validator::new_with_features(features);
    let mut allocations = FuncValidatorAllocations::default();
    let (mut bodies, mut body_count) = (Vec::new(), 0);
    for payload in Parser::new(0).parse_all(module) {
        if let ValidPayload::Func(function, body) = validator.payload(&payload.ok()?).ok()? {
            let mut validator = function.into_validator(allocations);
            push_sized(&mut bodies, &wrap_body(module, &body, &mut validator)?);
            body_count += 1;
            allocations = validator.into_allocations();
        }
    }

    let mut rewritten = MODULE_HEADER.to_vec();
    for (id, content) in sections(module) {
        if id == CODE_SECTION {
            let mut code = Vec::new();
            push_leb128(&mut code, body_count);
            code.append(&mut bodies);
            push_section(&mut rewritten, id, &code);
        } else {
            push_section(&mut rewritten, id, content);
        }
    }
    Some(rewritten)
}

fn wrap_body(
    module: &[u8],
    body: &FunctionBody<'_>,
    validator: &mut FuncValidator<ValidatorResources>,
) -> Option<Vec<u8>> {
    validator.read_locals(&mut body.get_binary_reader()).ok()?;
    let mut operators = body.get_operators_reader().ok()?;
    let mut writer = Writer {
        code: module[body.range().start..operators.original_position()].to_vec(),
        frames: Vec::new(),
        stretch_start: None,
    };
    writer.push_frame(result_type(validator), false);

    while !operators.eof() {
        let (operator, start) = operators.read_with_offset().ok()?;
        let innermost = validator.get_control_frame(0)?;
        // A wrapper has no parameters, so it cannot begin while operands are pending.
        let is_between_statements =
            !innermost.unreachable && innermost.height == validator.operand_stack_height() as usize;
        validator.op(start, &operator).ok()?;

        if is_between_statements {
            writer.stretch_start.get_or_insert(writer.code.len());
        }
        if is_free(&operator) {
            writer.begin_wrapper_if_needed()?;
        }
        writer.write(
            &operator,
            &module[start..operators.original_position()],
            validator,
        )?;
    }
    validator.finish(operators.original_position()).ok()?;
    Some(writer.code)
}

/// The results of the innermost frame as a block type; none if there are several, which would need a new type in the module.
fn result_type(validator: &FuncValidator<ValidatorResources>) -> Option<u8> {
    let result = match validator.get_control_frame(0)?.block_type {
        BlockType::Empty => return Some(EMPTY_TYPE),
        BlockType::Type(result) => result,
        BlockType::FuncType(index) => {
            match validator.resources().sub_type_at(index)?.unwrap_func().results() {
                [] => return Some(EMPTY_TYPE),
                [result] => *result,
                _ => return None,
            }
        }
    };
    match result {
        ValType::I32 => Some(0x7f),
        ValType::I64 => Some(0x7e),
        ValType::F32 => Some(0x7d),
        ValType::F64 => Some(0x7c),
        ValType::Ref(RefType::FUNCREF) => Some(0x70),
        ValType::Ref(RefType::EXTERNREF) => Some(0x6f),
        ValType::V128 | ValType::Ref(_) => None,
    }
}

/// An open function, `block`, `loop` or `if` of the original code.
struct Frame {
    /// How many frames and wrappers enclose it.
    level: usize,
    /// The block type of its last wrapper. A frame without one gets no wrappers.
    result_type: Option<u8>,
    /// Where the block type of its open wrapper is in the code.
    wrapper_type_offset: Option<usize>,
    /// Whether a branch could have skipped the code that follows, since fuel was last charged.
    may_be_skipped: bool,
    /// The index of the outermost frame that a branch in this one names.
    outermost_target: usize,
}

/// Writes one function's code. A frame has at most one open wrapper, which ends where the next begins.
struct Writer {
    code: Vec<u8>,
    frames: Vec<Frame>,
    /// Where a wrapper could still be inserted: before the first statement since the last branch or boundary of a frame.
    stretch_start: Option<usize>,
}

impl Writer {
    /// How many frames and wrappers are open.
    fn level(&self) -> usize {
        self.frames.last().map_or(0, |frame| {
            frame.level + 1 + usize::from(frame.wrapper_type_offset.is_some())
        })
    }

    fn push_frame(&mut self, result_type: Option<u8>, may_be_skipped: bool) {
        self.stretch_start = None;
        self.frames.push(Frame {
            level: self.level(),
            result_type,
            wrapper_type_offset: None,
            may_be_skipped,
            outermost_target: self.frames.len(),
        });
    }

    fn begin_wrapper_if_needed(&mut self) -> Option<()> {
        let frame = self.frames.last_mut()?;
        if let Some(start) = self.stretch_start
            && frame.may_be_skipped
            && frame.result_type.is_some()
        {
            let inserted: &[u8] = match frame.wrapper_type_offset {
                Some(_) => &[END, LOOP, EMPTY_TYPE],
                None => &[LOOP, EMPTY_TYPE],
            };
            self.code.splice(start..start, inserted.iter().copied());
            frame.wrapper_type_offset = Some(start + inserted.len() - 1);
            frame.may_be_skipped = false;
        }
        Some(())
    }

    /// Ends the wrapper that reaches to the end of its frame or arm, and so yields its results.
    fn end_last_wrapper(&mut self) -> Option<()> {
        self.stretch_start = None;
        let frame = self.frames.last_mut()?;
        if let Some(offset) = frame.wrapper_type_offset.take() {
            self.code[offset] = frame.result_type?;
            self.code.push(END);
        }
        frame.may_be_skipped = false;
        Some(())
    }

    /// Writes a branch's label, which now also counts the wrappers that it leaves.
    fn write_label(&mut self, label: u32) -> Option<()> {
        let target = self.frames.len().checked_sub(label as usize + 1)?;
        let new_label = self.level() - 1 - self.frames[target].level;
        push_leb128(&mut self.code, new_label);
        self.note_branch(target)
    }

    fn note_branch(&mut self, target: usize) -> Option<()> {
        self.stretch_start = None;
        let frame = self.frames.last_mut()?;
        frame.outermost_target = frame.outermost_target.min(target);
        frame.may_be_skipped = true;
        Some(())
    }

    /// Writes an operator that `validator` has just accepted, and whose bytes are `original`.
    fn write(
        &mut self,
        operator: &Operator<'_>,
        original: &[u8],
        validator: &FuncValidator<ValidatorResources>,
    ) -> Option<()> {
        match operator {
            Operator::Br { relative_depth } => {
                self.code.push(BR);
                return self.write_label(*relative_depth);
            }
            Operator::BrIf { relative_depth } => {
                self.code.push(BR_IF);
                return self.write_label(*relative_depth);
            }
            Operator::BrTable { targets } => {
                self.code.push(BR_TABLE);
                push_leb128(&mut self.code, targets.len() as usize);
                for label in targets.targets() {
                    self.write_label(label.ok()?)?;
                }
                return self.write_label(targets.default());
            }
            Operator::Return | Operator::ReturnCall { .. } | Operator::ReturnCallIndirect { .. } => {
                self.note_branch(0)?;
            }
            // The engine charges for a `block` together with the code around it, and for the other two on entry.
            Operator::Block { .. } => {
                let may_be_skipped = self.frames.last()?.may_be_skipped;
                self.push_frame(result_type(validator), may_be_skipped);
            }
            Operator::Loop { .. } | Operator::If { .. } => self.push_frame(result_type(validator), false),
            Operator::Else => self.end_last_wrapper()?,
            Operator::End => {
                self.end_last_wrapper()?;
                let ended = self.frames.pop()?;
                // Unless a branch leads further out, whoever enters a frame also runs what follows it.
                if ended.outermost_target < self.frames.len() {
                    self.note_branch(ended.outermost_target)?;
                }
            }
            _ => {}
        }
        self.code.extend_from_slice(original);
        Some(())
    }
}

#[cfg(test)]
mod tests;
