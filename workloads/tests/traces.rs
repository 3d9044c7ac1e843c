//! Traces as they are published and as spreadsheets save them give the same counts and execution times.
#![allow(clippy::unwrap_used, reason = "tests fail by panicking")]

use std::io::Cursor;

use tally_tables::{Table, TableError};
use tally_workloads::{Recorded, SYNTHETIC_SEED, TracePart, read_trace, synthetic};

const INVOCATIONS: &str =
    "HashOwner,HashApp,HashFunction,Trigger,1,2,3\noa,aa,fa,http,100,1,2\nob,ab,fb,queue,200,5,363\n";
const DURATIONS: &str = "HashOwner,HashApp,HashFunction,Average,Count,Minimum,Maximum,percentile_Average_25,\
    percentile_Average_75\noa,aa,fa,20,8,1,90,10,27.1828\nob,ab,fb,5000,3,1,9000,4500,5500\n";

/// All minutes of everything.
const ALL: TracePart<'_> = TracePart {
    function: None,
    first_minute: 0,
    minutes: 60,
};

fn table(bytes: impl AsRef<[u8]>, name: &str) -> Table {
    Table::read(Cursor::new(bytes.as_ref().to_vec()), Some(name)).unwrap()
}

fn read(invocations: &str, durations: &str, part: TracePart<'_>) -> Result<Recorded, Vec<TableError>> {
    read_trace(
        table(invocations, "inv.csv"),
        Some(table(durations, "run.csv")),
        part,
    )
}

fn reported(result: Result<Recorded, Vec<TableError>>) -> String {
    let reported: Vec<String> = result.unwrap_err().iter().map(TableError::to_string).collect();
    reported.join("\n")
}

fn only(function: &str) -> TracePart<'_> {
    TracePart {
        function: Some(function),
        ..ALL
    }
}

#[test]
fn counts_and_execution_times_are_joined_by_function() {
    let all = read(INVOCATIONS, DURATIONS, ALL).unwrap();
    assert_eq!(all.counts, [300, 6, 365]);
    assert_eq!(all.active_minutes, Some((0, 2)));
    let mean = (20.0 * 103.0 + 5_000.0 * 568.0) / 671.0;
    assert!((all.mean_millis.unwrap() - mean).abs() < 1e-9);
    let one = read(
        INVOCATIONS,
        DURATIONS,
        TracePart {
            first_minute: 1,
            minutes: 1,
            ..only("aa/fa")
        },
    )
    .unwrap();
    assert_eq!(
        (one.counts.as_slice(), one.mean_millis),
        ([1].as_slice(), Some(20.0))
    );
    // ln(27.1828 / 10) is 1, so sigma is 1 / 1.349 and the variation exp(0.5495) - 1.
    assert!((one.variation.unwrap() - 0.732).abs() < 0.002, "{one:?}");
}

/// The samples of vhive-serverless/invitro have the function first, no trigger, and other names of minutes; spreadsheets add
/// further variations.
#[test]
fn other_orders_names_and_separators_give_the_same() {
    let wanted = read(INVOCATIONS, DURATIONS, ALL).unwrap();
    let samples =
        "HashFunction,HashApp,HashOwner,minute_1,minute_2,minute_3\nfa,aa,oa,100,1,2\nfb,ab,ob,200,5,363\n";
    let times = "HashFunction,HashApp,HashOwner,Count,Average,percentile_Average_25,percentile_Average_75\n\
        fa,aa,oa,8,20,10,27.1828\nfb,ab,ob,3,5000,4500,5500\n";
    let as_saved = [
        samples.to_owned(),
        INVOCATIONS.replace(',', ";"),
        INVOCATIONS.replace(',', "\t"),
        INVOCATIONS.replace("363", "3.63E+02").replace("200", "200.0"),
        INVOCATIONS.replace(',', ";").replace("363", "3,63E+02"),
        format!(
            "Invocations of June;;;;;;\n;;;;;;\n{}",
            INVOCATIONS.replace(',', ";")
        ),
        INVOCATIONS.replace("HashFunction", "hashfunction "),
        INVOCATIONS
            .replace("HashFunction", "Hash Function")
            .replace("1,2,3", "1E+00,2.0,3"),
        INVOCATIONS
            .replace("1,2,3", "3,2,1")
            .replace("100,1,2", "2,1,100")
            .replace("200,5,363", "363,5,200"),
        format!("{INVOCATIONS}Summe,,,,300,6,365\n"),
        format!("{INVOCATIONS}Total,,,,301,8,368\n"),
        format!("{INVOCATIONS},,,,,,\nSource: our logs,,,,,,\n"),
        INVOCATIONS
            .replace("1,2,3", "1,2,3,Total")
            .replace("100,1,2", "100,1,2,103")
            .replace("363", "363,568"),
    ];
    for invocations in as_saved {
        let found =
            read(&invocations, times, ALL).unwrap_or_else(|reported| panic!("{reported:?}\n{invocations}"));
        assert_eq!(found, wanted, "{invocations}");
    }
}

/// Functions with equal load are not mistaken for totals rows, even if a column is entirely empty.
#[test]
fn equal_rows_all_count() {
    let twins =
        "HashOwner,HashApp,HashFunction,Trigger,1,2\n,a,f,http,1,2\n,a,g,http,1,2\n,a,h,http,2,4\n,,,,4,8\n";
    let all = read(twins, DURATIONS, ALL).unwrap();
    assert_eq!(all.counts, [4, 8]);
}

/// Some rows of published traces have a negative average: the function has no duration, and the others keep theirs.
#[test]
fn a_negative_average_is_no_duration() {
    let some = DURATIONS.replace("fa,20,", "fa,-3,");
    let all = read(INVOCATIONS, &some, ALL).unwrap();
    assert_eq!(
        (all.counts.as_slice(), all.mean_millis),
        ([300, 6, 365].as_slice(), Some(5_000.0))
    );
    assert_eq!(read(INVOCATIONS, &some, only("fa")).unwrap().mean_millis, None);
}

/// One row an invocation: it counts in the minute in which it began.
#[test]
fn single_invocations_are_counted_by_their_start() {
    let trace = "app,func,end_timestamp,duration\na,f,0.0668,0.05\na,f,61.5,2\na,g,130,0.5\nb,h,310,0.5\na,f,125.0,1.0\n";
    let all = read_trace(table(trace, "2021.csv"), None, ALL).unwrap();
    assert_eq!(all.counts, [2, 0, 2, 0, 0, 1]);
    let one = read_trace(table(trace, "2021.csv"), None, only("f")).unwrap();
    assert_eq!(
        (one.counts.as_slice(), one.active_minutes),
        ([2, 0, 1, 0, 0, 0].as_slice(), Some((0, 2)))
    );
    assert!((one.mean_millis.unwrap() - 3_050.0 / 3.0).abs() < 1e-6, "{one:?}");
    let twice = trace.replace("b,h", "b,f");
    let problem = reported(read_trace(table(&twice, "2021.csv"), None, only("f")));
    assert_eq!(
        problem,
        "2021.csv: 2 applications have a function `f`; name one with its application: a/f, b/f"
    );
    let one = read_trace(table(&twice, "2021.csv"), None, only("b/f")).unwrap();
    assert_eq!(one.counts, [0, 0, 0, 0, 0, 1]);
}

/// Each problem names its own file, line and column.
#[test]
fn problems_are_told_where_they_are() {
    let cases = [
        (
            INVOCATIONS.replace("363", "many"),
            DURATIONS.to_owned(),
            "inv.csv: line 3, column `3`: `many` is not a whole number",
        ),
        (
            INVOCATIONS.replace("363", "-1"),
            DURATIONS.to_owned(),
            "inv.csv: line 3, column `3`: `-1` is not a whole number",
        ),
        (
            INVOCATIONS.to_owned(),
            DURATIONS.replace("5000", "long"),
            "run.csv: line 3, column `Average`: `long` is not a number",
        ),
        (
            INVOCATIONS.to_owned(),
            DURATIONS.replace("Average,", "Mean,"),
            "run.csv: there is no column `Average`; it has `HashOwner`",
        ),
        (
            INVOCATIONS.replace("1,2,3", "1,2,4"),
            DURATIONS.to_owned(),
            "inv.csv: the column of minute 2 is followed by that of minute 4",
        ),
        (
            INVOCATIONS.replace("1,2,3", "NaN,2,3"),
            DURATIONS.to_owned(),
            "inv.csv: line 2, column `NaN`: this column has counts, but its name is not a minute",
        ),
        (
            INVOCATIONS.to_owned(),
            DURATIONS.lines().next().unwrap_or_default().to_owned(),
            "run.csv: the file has a header but no execution times",
        ),
        (
            DURATIONS.to_owned(),
            INVOCATIONS.to_owned(),
            "execution times: name the one of invocations first",
        ),
        (
            format!("{INVOCATIONS},,,,3,6,365\n"),
            DURATIONS.to_owned(),
            "inv.csv: line 4, column `HashFunction`: this row has counts",
        ),
    ];
    for (invocations, durations, message) in cases {
        let reported = reported(read(&invocations, &durations, ALL));
        assert!(reported.contains(message), "{message}\n{reported}");
    }
    let nobody = reported(read(INVOCATIONS, DURATIONS, only("nobody")));
    assert_eq!(
        nobody,
        "inv.csv: there is no function `nobody`; the first functions in the file are fa, fb"
    );
}

/// The files that come with Tally are what the seeded generator makes, and can be read.
#[test]
fn the_synthetic_files_are_those_of_the_generator() {
    let (invocations, durations) = synthetic(SYNTHETIC_SEED);
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("traces");
    for (name, text) in [("invocations.csv", &invocations), ("durations.csv", &durations)] {
        if std::env::var_os("TALLY_BLESS").is_some() {
            std::fs::write(folder.join(name), text).unwrap();
        }
        assert_eq!(
            &std::fs::read_to_string(folder.join(name)).unwrap(),
            text,
            "{name}"
        );
    }
    let day = TracePart {
        minutes: 2_000,
        ..ALL
    };
    let recorded = read(&invocations, &durations, day).unwrap();
    assert_eq!(recorded.counts.len(), 1_440);
    assert!(recorded.mean_millis.is_some());
}

#[test]
fn functions_of_one_name_in_two_applications_are_not_added_up() {
    let trace = "HashOwner,HashApp,HashFunction,Trigger,1,2\no,a,f,http,1,2\no,b,f,http,10,20\n";
    assert_eq!(
        reported(read_trace(table(trace, "2019.csv"), None, only("f"))),
        "2019.csv: 2 applications have a function `f`; name one with its application: a/f, b/f"
    );
    let chosen = read_trace(table(trace, "2019.csv"), None, only("b/f")).unwrap();
    assert_eq!(chosen.counts, [10, 20]);
}
