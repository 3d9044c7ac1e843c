//! The error codes of experiment files, with their explanations. A plug-in adds its own.

/// The code of an expected percentile for which a run has too few requests.
pub const TOO_FEW_REQUESTS: &str = "F0802";

#[rustfmt::skip]
pub(crate) const CODES: &[(&str, &str)] = &[
    ("F0101", "The file is not valid TOML. The message says what was expected at the place shown. Common causes: a string without quotes, a duplicate key, an unclosed bracket."),
    ("F0102", "The file is larger than 1 MiB. Describe requests with templates, data files or generators instead of listing them."),
    ("F0201", "The table has no such key. Unknown keys are errors, because a misspelled `trails = 10` would otherwise silently run one trial."),
    ("F0202", "A required key is missing. Which keys are required can depend on others: `pattern = \"burst\"` needs `base`, `peak`, `at` and `for`."),
    ("F0203", "A value has the wrong type, such as a number in place of a string. Durations, rates and sizes are strings with a unit: `\"250ms\"`, `\"400/s\"`, `\"64KiB\"`."),
    ("F0204", "A quantity has no unit, or the wrong one. Durations: ns, us, ms, s, m, h. Rates: /s, /m, /h. Sizes: B, kB, MB, GB, KiB, MiB, GiB."),
    ("F0205", "A value is out of bounds. Every value has bounds, so that a typo cannot start a million processes."),
    ("F0206", "A value is not one of the allowed names. The help line shows the closest one, or all of them."),
    ("F0207", "Tally does not have this key or value, although other tools do. The help line says what to use instead."),
    ("F0208", "A fault has no `for`. A fault that Tally undoes needs a duration, so that it ends even if Tally is killed."),
    ("F0210", "A key has no effect together with the other keys, such as `rate` in a burst. This is an error because the experiment would not do what its author meant."),
    ("F0211", "An override, `--set key=value`, does not match anything. A key is the path in the file; a table of a list is selected by name or index: `load.spike.peak=200/s`."),
    ("F0301", "A name is invalid. Names become file paths, so they have 1 to 40 of the characters A-Z, a-z, 0-9 and `-`. The name of an experiment starts with a letter or digit and cannot be `latest` or `comparisons`."),
    ("F0302", "Two loads, steps, checks or faults have the same name."),
    ("F0460", "A template or a check has a syntax error. Templates have placeholders in braces, `/orders/{{ id }}`; checks are conditions on the response, `status == 201 && json('$.key') == id`. The help line says how to fix it."),
    ("F0461", "A variable is used where it may have no value. A step sees the variables of `setup`, of `login` and of the earlier steps that every iteration takes. A read-back sees those that are set by the end of the first step with an `effect`."),
    ("F0462", "A read-back could not tell a correct service from a broken one, because it does not know what was written, or which item belongs to which iteration."),
    ("F0501", "An expectation has a syntax error. It consists of comparisons, combined with `&&`, `||` and `!`: `p99(latency) < 800ms && lost == 0`."),
    ("F0502", "A function does not apply to this metric. Durations need a function (`p99(latency)`), counters and ratios need none; `rate` and `count` take counters."),
    ("F0503", "There is no such metric. `tally explain METRIC` explains each one."),
    ("F0504", "The units do not match, such as a duration compared with a bare number, or a count with a percentage."),
    ("F0505", "A percentile is outside p50 to p99.99."),
    ("F0506", "Tally does not have this metric or form of condition, although other tools do. The help line says what to use instead."),
    ("F0507", "A key refers to a fault, load or program that the file does not have, or a per-fault metric is used with `before` or `steady`, which contain no fault."),
    ("F0508", "A comparison does not depend on the run: it has two constants, a ratio above 1, or a division by 0."),
    ("F0509", "There is no such function. The functions are p50 to p99.99, avg, min, max, median, rate, count and sum."),
    ("F0601", "A fault starts or ends outside the measure phase. `at` counts from the start of that phase, so changing the warm-up does not move faults."),
    ("F0602", "Two faults overlap on the same victim. Their effects and recoveries would be indistinguishable."),
    ("F0604", "A burst or a stage is outside the measure phase."),
    ("F0605", "A trial has more than 500,000,000 requests (5,000,000 on the platform), or a fault is repeated more than 100 times."),
    ("F0701", "The target has nothing that this fault could affect, such as a leader with `protocol = \"none\"`."),
    ("F0801", "There are too few trials for a confidence interval. With n trials, an order-statistic interval of the median covers 1 - 2/2^n, which reaches 95 % at n = 6."),
    (TOO_FEW_REQUESTS, "There are too few requests for this percentile: the p99 of 50 requests is only their maximum."),
    ("F0901", "A fault lasts longer than `max_fault`, or the load exceeds `max_rate`. Both limits are set in [safety]."),
];
