//! What a guest's work costs.
//!
//! The engine's prices are whole numbers, so a unit of fuel is the price of copying one byte, and an instruction costs several.

use wasmtime::OperatorCost;

/// The price of an ordinary instruction. Copying so many bytes takes about as long.
pub(crate) const FUEL_PER_INSTRUCTION: u64 = 8;
/// The price of a WASI call. It and the next are so high that a guest which only makes such calls is stopped within seconds.
pub(crate) const FUEL_PER_SYSCALL: u64 = 5_000 * FUEL_PER_INSTRUCTION;
/// The price of each byte that a WASI call touches.
pub(crate) const FUEL_PER_SYSCALL_BYTE: u64 = 10 * FUEL_PER_INSTRUCTION;

pub(crate) fn operator_costs() -> OperatorCost {
    let mut costs = OperatorCost::new();
    macro_rules! scale {
        ($(@$proposal:ident $operator:ident $({ $($fields:tt)* })? => $visit:ident ($($arity:tt)*))*) => {
            $(costs.$operator *= FUEL_PER_INSTRUCTION as u8;)*
        };
    }
    wasmparser::for_each_operator!(scale);
    // These become operands of the instruction that uses them. Every branch has a price, so no loop is free.
    (costs.LocalGet, costs.I32Const, costs.I64Const) = (0, 0, 0);
    costs
}
