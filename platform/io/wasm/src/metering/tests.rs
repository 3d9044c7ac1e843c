//! Laws of the wrappers, on generated programs.

use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use wasmi::{Config, Engine, Instance, Module, Store};

use super::with_wrappers;
use crate::engine::new_engine;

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
            _ => format!(
                "(local.set $x (i32.add (i32.mul (local.get $x) (i32.const 31)) (i32.xor (global.get $calls) (i32.const {}))))",
                self.random.random::<u16>()
            ),
        }
    }
}

fn module_of(body: &str) -> Vec<u8> {
    let text = format!(
        r#"(module (global $calls (mut i32) (i32.const 0))
        (func $count (global.set $calls (i32.add (global.get $calls) (i32.const 1))))
        (func (export "f") (param $x i32) (result i32) (local $rounds i32)
            (local.set $rounds (i32.const 50)) {body}))"#
    );
    wat::parse_str(text).unwrap()
}

/// The result of the module's function, and the fuel that it took.
fn run(engine: &Engine, module: &[u8], argument: i32) -> (i32, u64) {
    let mut store = Store::new(engine, ());
    store.set_fuel(1 << 40).unwrap();
    let instance = Instance::new(&mut store, &Module::new(engine, module).unwrap(), &[]).unwrap();
    let function = instance.get_typed_func::<i32, i32>(&store, "f").unwrap();
    let result = function.call(&mut store, argument).unwrap();
    (result, (1 << 40) - store.get_fuel().unwrap())
}

#[test]
fn wrappers_change_no_result_and_never_cost_more_than_the_engines_own_metering() {
    let mut config = Config::default();
    config
        .consume_fuel(true)
        .compilation_mode(wasmi::CompilationMode::Eager);
    let (plain_engine, engine) = (Engine::new(&config), new_engine());

    let mut rewritten_count = 0;
    for seed in 0..1_000 {
        let mut generator = Generator {
            random: ChaCha8Rng::seed_from_u64(seed),
            arities: Vec::new(),
        };
        let module = module_of(&generator.body(1, 1));
        let wrapped = with_wrappers(&module).unwrap();
        rewritten_count += usize::from(wrapped != module);

        for argument in [0, -1, generator.random.random(), generator.random.random()] {
            let (expected, plain_fuel) = run(&plain_engine, &module, argument);
            let (result, fuel) = run(&engine, &wrapped, argument);
            assert_eq!(result, expected, "seed {seed}");
            assert!(fuel <= plain_fuel, "seed {seed}: {fuel} against {plain_fuel}");
        }
    }
    assert!(rewritten_count > 300, "{rewritten_count}");
}

/// Each wrapper is entered here, and holds as little as it can.
#[test]
fn a_run_of_branches_that_are_not_taken_costs_one_unit_for_each_instruction() {
    let fuel = |count: usize| {
        let body = format!(
            "(block {}) (local.get $x)",
            "(br_if 0 (local.get $x))".repeat(count)
        );
        run(&new_engine(), &with_wrappers(&module_of(&body)).unwrap(), 0).1
    };
    assert_eq!(fuel(101) - fuel(1), 200);
}

#[test]
fn code_that_is_skipped_takes_no_fuel() {
    let ways_to_skip = [
        "(block (br_if 0 (local.get $x)) SKIPPED)",
        "(block (block (br_if 1 (local.get $x))) SKIPPED)",
        "(block (block (br_table 0 1 (local.get $x))) SKIPPED)",
        "(block (loop (br_if 1 (local.get $x))) (block SKIPPED))",
        "(if (local.get $x) (then (return (local.get $x)))) SKIPPED",
        "(drop (block (result i32) (drop (br_if 0 (local.get $x) (local.get $x))) SKIPPED (local.get $x)))",
    ];
    let statements = [
        "(local.set $x (i32.mul (local.get $x) (local.get $x)))",
        "(call $count)",
    ];
    for (way, statement) in ways_to_skip
        .iter()
        .flat_map(|way| statements.map(|statement| (way, statement)))
    {
        let fuel = |count: usize| {
            let skipped = statement.repeat(count) + "(local.set $x (i32.const 1))";
            let module = module_of(&(way.replace("SKIPPED", &skipped) + "(local.get $x)"));
            run(&new_engine(), &with_wrappers(&module).unwrap(), 1).1
        };
        assert_eq!(fuel(1), fuel(500), "{way}: {statement}");
    }
}
