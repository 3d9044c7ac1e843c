# What is done often, one line each. `just` lists them; nothing here is needed to build or to run.

export TALLY := "cargo run --release --locked --quiet --"

_list:
    @just --list

# Everything that must hold, cheapest first; writes nothing but build output.
verify:
    cargo fmt --all --check && cargo test -p tally --test repository --locked && cargo clippy --workspace --all-targets --locked -- -D warnings && RUSTDOCFLAGS="-D warnings" cargo doc --workspace --no-deps --locked --quiet && cargo test --workspace --locked -- --include-ignored

# What a machine can repair: format, and what clippy can rewrite.
fix:
    cargo clippy --workspace --all-targets --fix --allow-dirty --allow-staged && cargo fmt --all

# Every test, the long ones too.
test:
    cargo test --workspace --locked -- --include-ignored

# Figures of the parts and of the whole, on a quiet machine; `just bench --save-baseline before` keeps them.
bench *flags:
    cargo bench --locked -- workloads micro {{flags}}

# Our queue server beside moto, through the same SDK; moto only where TALLY_EMULATORS says it is (tests/emulators).
bench-queue:
    cargo bench --locked -p tally-sqs --bench servers

# A platform, a burst, two kills, every answer checked.
demo *flags:
    $TALLY demo {{flags}}

# One expression on a platform of its own, with who computed and who certified it.
local expression="((3+5)*(4/2))":
    $TALLY up && { $TALLY calc --trace '{{expression}}'; $TALLY down; }

# Every fault type of the catalog.
chaos *flags:
    $TALLY run workloads/catalog/chaos-worker.toml workloads/catalog/chaos-leader.toml workloads/catalog/chaos-follower.toml workloads/catalog/chaos-control-plane.toml {{flags}}

# Renders the last run again and checks its answers again.
report run="latest":
    $TALLY report {{run}} && $TALLY check {{run}}

# The documentation of every crate, for reading.
doc:
    cargo doc --workspace --no-deps --locked --open

# Fuzzes each parser, or those that are named, for this many seconds; needs cargo-fuzz and a C++ compiler.
fuzz seconds="60" *targets:
    for target in {{ if targets == "" { "$(cargo fuzz list)" } else { targets } }}; do \
      cargo fuzz run --sanitizer none "$target" -- -max_total_time={{seconds}} -timeout=10 || exit; \
    done

# What CI runs, in the same way.
ci:
    .ci/run
