//! Members agree on generated programs: on their results, their fuel, their NaNs and the depth of their stack.

use std::ops::Range;
use std::time::Duration;

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;

use super::call_with;
use super::guest::guest_with;
use crate::Program;
use crate::engine::Engine;
use crate::fuel::FUEL_PER_INSTRUCTION;
use crate::limits::FUEL_PER_CALL;

/// Writes a random function, whose result depends on every statement that it runs.
struct Generator {
    random: ChaCha8Rng,
    /// How many values a branch to each open frame takes, outermost first.
    arities: Vec<usize>,
}

impl Generator {
    fn condition(&mut self) -> String {
        let bit = 1 << self.random.random_range(3..12);
        format!("(i32.and (local.get $x) (i32.const {bit}))")
    }

    fn label_of_arity(&mut self, arity: usize) -> Option<usize> {
        let labels = self.arities.iter().rev().enumerate();
        let labels: Vec<_> = labels.filter(|(_, takes)| **takes == arity).collect();
        (!labels.is_empty()).then(|| labels[self.random.random_range(0..labels.len())].0)
    }

    /// The content of a frame to which branches take `arity` values, and that yields `results`.
    fn body(&mut self, arity: usize, results: usize) -> String {
        self.arities.push(arity);
        let count = self.random.random_range(0..6);
        let statements: String = (0..count).map(|_| self.statement()).collect();
        self.arities.pop();
        statements + &"(local.get $x)".repeat(results)
    }

    fn statement(&mut self) -> String {
        let arity = self.random.random_range(0..5_usize).saturating_sub(2);
        let (values, condition) = ("(local.get $x)".repeat(arity), self.condition());
        let results = format!("(result {})", "i32 ".repeat(arity));
        let consume = "local.get $x i32.add local.set $x ".repeat(arity);
        let labels = self.label_of_arity(arity).zip(self.label_of_arity(arity));
        let can_nest = self.arities.len() < 6;

        match (self.random.random_range(0..20), labels) {
            (0..4, _) if can_nest => format!("(block {results} {}) {consume}", self.body(arity, arity)),
            // Each round uses up `$rounds`, so that the program ends.
            (4..6, _) if can_nest => format!(
                "(loop {results} (if (i32.eqz (local.tee $rounds (i32.sub (local.get $rounds) (i32.const 1))))
                    (then (return (local.get $x)))) {}) {consume}",
                self.body(0, arity)
            ),
            (6..8, _) if can_nest => format!(
                "(if {results} {condition} (then {}) (else {})) {consume}",
                self.body(arity, arity),
                self.body(arity, arity)
            ),
            // An operand is pending during the statement.
            (8, _) if can_nest => format!(
                "local.get $x (block {}) local.get $x i32.xor local.set $x ",
                self.body(0, 0)
            ),
            (9..13, Some((label, _))) => format!("{values} (br_if {label} {condition}) {consume}"),
            (13, Some((label, _))) => format!("{values} (br {label})"),
            (14, Some((first, second))) => format!("{values} (br_table {first} {second} {condition})"),
            (15, _) => format!("(if {condition} (then (return (local.get $x))))"),
            (16, _) => "(global.set $calls (global.get $calls)) (call $count)".to_owned(),
            // Zero divided by zero, or a root of a negative number: a NaN, whose bits a CPU may choose.
            (17, _) => format!(
                "(local.set $x (i32.add (local.get $x) (i32.reinterpret_f32 (f32.div
                    (f32.sqrt (f32.convert_i32_s (i32.rem_s (local.get $x) (i32.const 2)))) (f32.convert_i32_u {condition})))))"
            ),
            _ => format!(
                "(local.set $x (i32.add (i32.mul (local.get $x) (i32.const 31)) (i32.xor (global.get $calls) (i32.const {}))))",
                self.random.random::<u16>()
            ),
        }
    }
}

/// A command that passes `argument` through a function for each of the `bodies`, and exits with the result.
fn command_of(bodies: &[String], argument: i32) -> Vec<u8> {
    let mut definitions = "(global $calls (mut i32) (i32.const 0))
        (func $count (global.set $calls (i32.add (global.get $calls) (i32.const 1))))"
        .to_owned();
    let mut main = format!("(i32.const {argument})");
    for (index, body) in bodies.iter().enumerate() {
        definitions += &format!(
            "(func $f{index} (param $x i32) (result i32) (local $rounds i32) (local.set $rounds (i32.const 50)) {body})"
        );
        main += &format!("(call $f{index})");
    }
    guest_with(&definitions, "", &(main + "(call $exit)"))
}

/// The outcome of a call, and the fuel that it took.
fn run(engine: &Engine, module: &[u8]) -> (String, u64) {
    let program = Program::compile_in(engine, module).unwrap();
    let (completion, left) = program
        .run(&call_with(&[]), FUEL_PER_CALL, Duration::MAX)
        .unwrap();
    (completion.outcome.to_string(), FUEL_PER_CALL - left)
}

/// What the first of five members got from each program, after the others got the same. The last two share a cache, so one
/// of them runs code from the disk.
fn agreed_results(seeds: Range<u64>) -> Vec<(String, u64)> {
    let cache = tempfile::tempdir().unwrap();
    let members =
        [None, None, None, Some(cache.path()), Some(cache.path())].map(|cache| Engine::new(cache).unwrap());
    let results = seeds.map(|seed| {
        let mut generator = Generator {
            random: ChaCha8Rng::seed_from_u64(seed),
            arities: Vec::new(),
        };
        let bodies = [(); 8].map(|()| generator.body(1, 1));
        let module = command_of(&bodies, generator.random.random());
        let [first, others @ ..] = members.each_ref().map(|engine| run(engine, &module));
        assert!(
            others.iter().all(|other| *other == first),
            "seed {seed}: {first:?}, {others:?}"
        );
        first
    });
    results.collect()
}

/// Members of another release or architecture cannot be run here, so their results are recorded.
#[test]
fn members_agree_with_each_other_and_with_the_revision_of_their_engine() {
    let results = agreed_results(0..8);
    let digest = blake3::hash(format!("{results:?}").as_bytes());
    assert_eq!(
        &digest.to_hex()[..16],
        "2cba5f6e1a695fea",
        "raise `REVISION`: {results:?}"
    );
}

#[test]
#[ignore = "long: run with --ignored"]
fn members_agree_on_a_thousand_programs() {
    assert_eq!(agreed_results(8..1_008).len(), 1_000);
}

/// Whether the program of [`recursion`] gets to this depth.
fn reaches(program: &Program, depth: u32) -> bool {
    let call = call_with(&[&"x".repeat(depth as usize / 100)]);
    let outcome = program.call(&call, Duration::MAX).unwrap().outcome.to_string();
    assert!(
        outcome.contains("status") || outcome.contains("call stack exhausted"),
        "{outcome}"
    );
    outcome.contains("status")
}

/// Recurses a hundred times for each byte of its input, with 50 floats that live across each call: 4 MiB in 10,000 frames.
fn recursion() -> Vec<u8> {
    let each = |text: &str| {
        (0..50)
            .map(|index| text.replace('#', &index.to_string()))
            .collect::<String>()
    };
    let functions = format!(
        "(func $down (param $depth i32) (result f64) {}
            (if (i32.eqz (local.get $depth)) (then (return (f64.const 1))))
            {} (call $down (i32.sub (local.get $depth) (i32.const 1))) {})",
        each("(local $v# f64)"),
        each("(local.set $v# (f64.load offset=#000 (i32.const 0)))"),
        each("(f64.add (local.get $v#))"),
    );
    let body = "(drop (call $down (i32.mul (call $read) (i32.const 100)))) (call $exit (i32.const 1))";
    guest_with(&functions, "", body)
}

#[test]
fn the_stack_overflows_at_one_depth_that_is_beyond_ten_thousand_frames() {
    let deepest = || {
        let program = Program::compile_in(&Engine::new(None).unwrap(), &recursion()).unwrap();
        let depths: Vec<u32> = (0..=1_000).map(|hundreds| 100 * hundreds).collect();
        depths[depths.partition_point(|depth| reaches(&program, *depth)) - 1]
    };
    let depth = deepest();
    assert!((10_000..100_000).contains(&depth), "{depth}");
    // Neither the compiler nor the guest uses the stack of the caller.
    let small = std::thread::Builder::new().stack_size(512 << 10);
    assert_eq!(small.spawn(deepest).unwrap().join().unwrap(), depth);
    #[cfg(target_arch = "x86_64")]
    assert_eq!(depth, 14_800, "raise `REVISION`");
}

#[test]
fn an_instruction_that_runs_costs_at_most_its_price_and_one_that_is_skipped_nothing() {
    let engine = Engine::new(None).unwrap();
    let fuel = |body: String| run(&engine, &command_of(&[body + "(local.get $x)"], 1)).1;
    let squares = |count| "(local.set $x (i32.mul (local.get $x) (local.get $x)))".repeat(count);
    assert_eq!(fuel(squares(101)) - fuel(squares(1)), 200 * FUEL_PER_INSTRUCTION);

    let skipped = |count| format!("(block (br_if 0 (local.get $x)) {})", squares(count));
    assert_eq!(fuel(skipped(500)), fuel(skipped(1)));

    let fill = |bytes| format!("(memory.fill (i32.const 0) (i32.const 0) (i32.const {bytes}))");
    assert_eq!(
        fuel(fill(9_000)) - fuel(fill(1_000)),
        1_000 * FUEL_PER_INSTRUCTION
    );
}
