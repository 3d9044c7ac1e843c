//! Keys of `[[load]]` and of the expressions in it.

use tally_workloads::{PATTERN_KEYS, PatternKind, ValueType};

use super::DAY;
use crate::section::{Key, Kind, Section, Word, join, optional, required};

/// The shapes of expressions; a part of a mix cannot itself be a mix.
const SHAPES: &[Word] = &[
    ("flat", "One operation."),
    ("tree", "Parentheses in parentheses: much can run at once."),
    (
        "chained",
        "Each operation needs the one before: nothing can run at once.",
    ),
    ("mixed", "One of several `parts`, drawn by weight."),
];

/// Which row of a table comes next.
const ROWS: &[Word] = &[
    ("circular", "The next, and the first again after the last."),
    (
        "queue",
        "The next; a table with fewer rows than requests is refused before anything is sent.",
    ),
    ("random", "Any, drawn by the seed."),
];

/// A hint for users who try separate keys for the parts of a request.
const ASK: &str = "`request` has method and path: `request = \"POST /orders\"`";

pub(crate) static LOAD: Section = Section {
    title: "[[load]]",
    keys: &KEYS,
    instead: &[
        ("rps", "`rate` says it: `rate = \"50/s\"`"),
        ("url", ASK),
        ("path", ASK),
        ("method", ASK),
        (
            "json",
            "`body` is the text that is sent: `body = '{\"key\": \"{{ id }}\"}'`",
        ),
        (
            "duration",
            "every load lasts as long as `phases` at the top of the file",
        ),
    ],
};

const KEYS: [Key; OF_ALL.len() + PATTERN_KEYS.len() + ASKED.len()] = join(&[OF_ALL, &OF_PATTERNS, ASKED]);

const OF_ALL: &[Key] = &[
    required(
        "name",
        Kind::Name,
        "Name of the load; its random numbers depend on it.",
    ),
    required(
        "pattern",
        Kind::Choice {
            of: &PatternKind::WORDS,
            instead: &[],
        },
        "When requests come.",
    ),
];

/// The keys of patterns, as their crate describes them.
const OF_PATTERNS: [Key; PATTERN_KEYS.len()] = {
    let mut keys = [OF_ALL[0]; PATTERN_KEYS.len()];
    let mut place = 0;
    while place < keys.len() {
        let (name, takes, doc) = PATTERN_KEYS[place];
        let kind = match takes {
            ValueType::Rate => Kind::Rate,
            ValueType::Time(min) => Kind::Duration { min, max: DAY },
            ValueType::Number(min, max) => Kind::Integer {
                min: min as i64,
                max: max as i64,
            },
            ValueType::Counts => Kind::Counts,
        };
        keys[place] = optional(name, kind, doc);
        place += 1;
    }
    keys
};

/// The keys that describe a load's requests.
const ASKED: &[Key] = &[
    optional(
        "expr",
        Kind::Expressions {
            shape: &SHAPE,
            fixed: &FIXED,
        },
        "What Tally's own platform is asked; always needed there.",
    ),
    optional(
        "request",
        Kind::Text,
        "What a service of your own is asked: `POST /orders`. Values: `{{ id }}`, `{{ n }}`, `{{ row.COLUMN }}`, `{{ env.VARIABLE }}`.",
    ),
    optional(
        "headers",
        Kind::Headers,
        "Headers of `request`, beside those of `[target]`. A list repeats a header; an empty `accept`, `user-agent` or `content-type` is not sent.",
    ),
    optional("body", Kind::Text, "Body of `request`."),
    optional(
        "body_file",
        Kind::Text,
        "A file with the body, instead of `body`. Text may contain values in braces; a binary file is sent as it is.",
    ),
    optional(
        "requests",
        Kind::Tables(&REQUEST),
        "Several requests, sent in turns, instead of `request`; `tally import` writes them.",
    ),
    optional(
        "data",
        Kind::Text,
        "A table with a row for each request, as CSV or JSON Lines. Its path starts from the folder of this file.",
    ),
    optional(
        "rows",
        Kind::Choice {
            of: ROWS,
            instead: &[],
        },
        "Which row comes next. Default circular.",
    ),
    optional(
        "writes",
        Kind::Table(&ACCESS),
        "`request` writes a key: `{ key = \"{{ row.key }}\", value = \"{{ id }}\" }`. Every value must be unique; reads are then checked too.",
    ),
    optional(
        "reads",
        Kind::Table(&ACCESS),
        "`request` reads a key: `{ key = \"{{ row.key }}\", value = \"json('$.value')\" }`.",
    ),
    optional(
        "capture",
        Kind::Text,
        "What the service calls the thing that `request` made: `json('$.id')`, `header('location')`. Checks with `when = \"after\"` ask for it by `{{ captured }}`. At most 1,024 characters.",
    ),
    optional(
        "targets",
        Kind::Text,
        "A file of requests in a format of vegeta, sent in turns, instead of `request`.",
    ),
];

pub(crate) static REQUEST: Section = Section {
    title: "[[load.requests]]",
    keys: &[
        required("request", Kind::Text, "What is asked: `POST /orders`."),
        optional(
            "headers",
            Kind::Headers,
            "Its headers, beside those of `[target]`.",
        ),
        optional("body", Kind::Text, "Its body."),
        optional(
            "body_file",
            Kind::Text,
            "A file with its body, instead of `body`.",
        ),
    ],
    instead: &[],
};

pub(crate) static ACCESS: Section = Section {
    title: "`writes` or `reads`",
    keys: &[
        required("key", Kind::Text, "Which key: `{{ row.key }}`."),
        required(
            "value",
            Kind::Text,
            "writes: what is written, `{{ id }}`. reads: where the answer has it, `json('$.value')` or `body`.",
        ),
    ],
    instead: &[],
};

const DEPTH: Kind = Kind::Integer {
    min: 1,
    max: tally_workloads::MAX_DEPTH as i64,
};
const FANOUT: Kind = Kind::Integer {
    min: 2,
    max: tally_workloads::MAX_FANOUT as i64,
};
const LENGTH: Kind = Kind::Integer {
    min: 1,
    max: tally_workloads::MAX_CHAIN as i64,
};

pub(crate) static SHAPE: Section = Section {
    title: "`expr`",
    keys: &[
        required(
            "kind",
            Kind::Choice {
                of: SHAPES,
                instead: &[],
            },
            "One operation, a tree, a chain where each operation needs the one before, or a mix of these.",
        ),
        optional(
            "ops",
            Kind::Operations,
            "Operations, `[\"+\", \"/\"]` or with weights `{ \"+\" = 3, \"/\" = 1 }`. Default all four.",
        ),
        optional(
            "values",
            Kind::Range,
            "Operands, both ends included. Default 1..99.",
        ),
        optional(
            "decimals",
            Kind::Integer { min: 0, max: 6 },
            "Most digits after the point. Default 0.",
        ),
        optional("depth", DEPTH, "tree: levels of parentheses."),
        optional("fanout", FANOUT, "tree: operands of a parenthesis. Default 2."),
        optional(
            "dependent",
            Kind::Number { min: 0.0, max: 1.0 },
            "tree: share of operands that are parentheses. Default 1.",
        ),
        optional("length", LENGTH, "chained: operations."),
        optional(
            "parts",
            Kind::Tables(&PART),
            "mixed: the shapes and their weights.",
        ),
    ],
    instead: &[],
};

pub(crate) static PART: Section = Section {
    title: "`parts` of a mixed `expr`",
    keys: &[
        optional(
            "weight",
            Kind::Integer {
                min: 1,
                max: 1_000_000,
            },
            "How often, against the other parts. Default 1.",
        ),
        required(
            "kind",
            Kind::Choice {
                of: SHAPES.split_at(3).0,
                instead: &[],
            },
            "The shape of this part.",
        ),
        optional("ops", Kind::Operations, "Operations. Default all four."),
        optional("values", Kind::Range, "Operands. Default 1..99."),
        optional(
            "decimals",
            Kind::Integer { min: 0, max: 6 },
            "Most digits after the point. Default 0.",
        ),
        optional("depth", DEPTH, "tree: levels of parentheses."),
        optional("fanout", FANOUT, "tree: operands of a parenthesis. Default 2."),
        optional(
            "dependent",
            Kind::Number { min: 0.0, max: 1.0 },
            "tree: share of operands that are parentheses. Default 1.",
        ),
        optional("length", LENGTH, "chained: operations."),
    ],
    instead: &[],
};

pub(crate) static FIXED: Section = Section {
    title: "an expression of a list",
    keys: &[
        required("text", Kind::Text, "What is sent."),
        optional(
            "answer",
            Kind::Text,
            "What must come back: a number, a fraction, or `error:NAME`.",
        ),
    ],
    instead: &[],
};
