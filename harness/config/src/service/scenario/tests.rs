//! Mistakes in a scenario are refused at their place.

use crate::{Format, parse};

/// A load with one mistake, the code of its error, and the text that the error points to.
#[rustfmt::skip]
const MISTAKES: &[(&str, &str, &str)] = &[
    ("users = 1\nsteps = [{ request = '/{{ item }}' }]", "F0460", "item"),
    ("users = 1\nsteps = [{ request = '/{{ item }}' }, { request = '/', capture.item = 'body' }]", "F0461", "item"),
    ("users = 1\nsteps = [{ request = '/', capture.item = 'body', check = 'body == item' }]", "F0461", "item"),
    ("users = 1\nsteps = [{ request = '/', chance = 0.5, capture.a = 'body' }, { request = '/', form.b = '{{ a }}' }]", "F0461", "a"),
    ("users = 1\nsteps = [{ one_of = [{ request = '/', set.a = '1' }, { request = '/' }] }, { request = '/{{ a }}' }]", "F0461", "a"),
    ("users = 1\nheaders.b = '{{ a }}'\nsteps = [{ request = '/', capture.a = 'body' }]", "F0461", "a"),
    ("users = 1\nheaders.b = '{{ a }}'\nsteps = [{ request = '/', chance = 0.5, capture.a = 'body' }, { request = '/' }]", "F0461", "a"),
    ("users = 1\nteardown.request = '/{{ a }}'\nsteps = [{ request = '/', capture.a = 'body' }]", "F0461", "a"),
    ("users = 1\nsteps = [{ request = '/', capture.n = 'body' }]", "F0301", "'body'"),
    ("users = 1\nsteps = [{ request = '/{{ id }}', capture.id = 'body' }]", "F0461", "id"),
    ("users = 1\nset.id = 7\nrequest = 'PUT /{{ id }}'\nAFTER request = '/{{ id }}'", "F0462", "'/{{ id }}'"),
    ("users = 1\nsteps = [{ metric.a = 1 }, { request = '/' }]", "F0461", "metric"),
    ("users = 1\nsteps = [{ request = '/', else.request = '/' }]", "F0210", "else"),
    ("users = 1\nsteps = [{ request = '/', repeat = 1000001 }]", "F0205", "1000001"),
    ("users = 1\nsteps = [{ request = '/', each.a = '0..1000000' }]", "F0205", "each"),
    ("users = 1\nsteps = [{ request = '/', while = 'status == 202' }]", "F0461", "'status == 202'"),
    ("users = 1\nsteps = [{ request = '/', repeat = '0..2', set.a = 1 }, { request = '/{{ vu | plus(a) }}' }]", "F0461", "a"),
    ("users = 1\nsteps = [{ request = '/', chance = 0.5, set.a = 1 }, { if = '!a', request = '/{{ a.b }}' }]", "F0461", "a"),
    ("users = 1\nsteps = [{ parallel = true, steps = [{ request = '/', capture.a = 'body' }, { request = '/{{ a }}' }] }]", "F0461", "a"),
    ("users = 1\nsteps = [{ parallel = true, steps = [{ request = '/a', effect = 'write' }, { request = '/b' }] }]", "F0210", "effect"),
    ("users = 1\nsteps = [{ request = 'http://127.0.0.1:2/', effect = 'write' }]", "F0210", "effect"),
    ("users = 1\nsteps = [{ request = 'GET http://{{ a }}/', set.a = 1 }]", "F0204", "http://{{ a }}"),
    ("users = 1\nrequest = 'GET http://127.0.0.1:2/{{ item }}'", "F0460", "item"),
    ("iterations = 5\nsteps = [{ request = '/', chance = 0.5 }]", "F0205", "[{ request = '/', chance = 0.5 }]"),
    ("users = 1\nrequest = '/'\ncheck = 'body'\ntolerate = 5", "F0205", "5"),
    ("users = 1\nrequest = '/'\ntolerate = '5%'", "F0210", "tolerate"),
    ("users = 1\nrequest = '/'\nmetric.a = ['size', 'duration']", "F0504", "'shop'"),
    ("rate = '1/s'\nrequest = '/'\npace = '1s'", "F0210", "pace"),
    ("rate = '100/s'\nsteps = [{ request = '/', repeat = 201 }]", "F0901", "'shop'"),
    ("users = 1\nsteps = [{ request = '/', each.a = '1..3', if = 'a == 1 || a == 3' }]", "F0461", "'a == 1 || a == 3'"),
    ("users = 1\nsteps = [{ request = '/', set.a = 2, if = 'a > 1' }]", "F0461", "'a > 1'"),
    ("users = 1\nsteps = [{ request = '/', if = 'a' }, { request = '/', capture.a = 'body' }]", "F0461", "'a'"),
    ("users = 1\nsteps = [{ request = '/', while = 'a', capture.a = 'body' }]", "F0461", "'a'"),
    ("users = 1\nsteps = [{ request = '/', until = 'a' }, { request = '/', capture.a = 'body' }]", "F0461", "'a'"),
    ("users = 1\nset.a = 1\nsteps = [{ request = '/', check = '''count(\"$[?(@.a == '{{ a }}')]\") == 0''' }]", "F0460", "{{ a }}"),
    ("users = 1\nrequest = '/'\ncheck = \"!(body contains 'item-{{ id }}')\"", "F0460", "{{ id }}"),
    ("users = 1\nrequest = '/'\ncheck = \"!header('x-{{n}}')\"", "F0460", "{{n}}"),
    ("users = 1\nsteps = [{ request = '/', capture.a = \"cookie('s{{ row.a }}')\" }]", "F0460", "{{ row.a }}"),
    ("users = 1\nset.a = 1\nsteps = [{ request = '/', if = \"a != 'x{{ a.b | url }}'\" }]", "F0460", "{{ a.b | url }}"),
    ("users = 1\nsteps = [{ name = 'a' }]", "F0202", "{ name = 'a' }"),
    ("users = 1\nsteps = []", "F0205", "[]"),
    ("users = 1\nsteps = [{ one_of = [] }]", "F0202", "{ one_of = [] }"),
    ("users = 1\nbody = 'b'\nsteps = [{ request = '/' }]", "F0210", "body"),
    ("users = 1\nsteps = [{ request = '/', effect = 'write' }]", "F0210", "'shop'"),
    ("users = 1\nsteps = [{ request = '/' }]\nAFTER request = '/{{ id }}'", "F0462", "'after'"),
    ("users = 1\nsteps = [{ request = '/', effect = 'write' }]\nAFTER request = '/shared'", "F0462", "'/shared'"),
    ("users = 1\nsteps = [{ request = '/', effect = 'write' }, { request = '/', set.a = '1' }]\nAFTER request = '/{{ a }}'", "F0461", "a"),
    ("users = 1\nrequest = 'PUT /{{ uuid }}'\nAFTER request = '/{{ uuid }}'", "F0462", "'/{{ uuid }}'"),
    ("users = 1\nsteps = [{ request = '/' }]\n[[check]]\nname = 'c'\nthat = 'body'\nload = 'shop.read'", "F0507", "'shop.read'"),
    ("users = 1\nrequest = '/{{ random(9, 1) }}'", "F0460", "random(9, 1)"),
    ("users = 1\nrequest = '/'\nmultipart = [{ name = 'a' }]", "F0202", "{ name = 'a' }"),
    ("users = 1\nrequest = '/'\nthink = '3s..1s'", "F0205", "'3s..1s'"),
    ("users = 100001\nrequest = '/'", "F0205", "100001"),
    ("rate = '1/s'\nrequest = '/'\nthink = '1s'", "F0210", "think"),
    ("rate = '15000/s'\nsteps = [{ request = '/' }, { request = '/' }]", "F0901", "'shop'"),
    ("request = '/'\nstages = [{ for = '11s', users = 1 }]", "F0604", "[{ for = '11s', users = 1 }]"),
    ("request = '/'\nstages = [{ for = '1s', users = 1 }, { for = '1s', rate = '1/s' }]", "F0202", "{ for = '1s', rate = '1/s' }"),
];

fn file(load: &str) -> String {
    let load = load.replace(
        "AFTER ",
        "[[check]]\nname = 'kept'\nwhen = 'after'\nthat = 'status == 200'\n",
    );
    format!(
        "version = 1\nname = 'x'\nphases.measure = '10s'\ntarget.url = 'http://127.0.0.1:1'\n[[load]]\nname = 'shop'\n{load}"
    )
}

#[test]
fn each_mistake_is_reported_once_at_its_place() {
    let long = format!(
        "users = 1\nsteps = [{} {{ request = '/last' }}]",
        "{ request = '/' },".repeat(2_000)
    );
    for (load, code, place) in MISTAKES
        .iter()
        .copied()
        .chain([(&*long, "F0205", "{ request = '/last' }")])
    {
        let text = file(load);
        let errors = parse(&text, &Format::default()).expect_err(load);
        let found = errors
            .iter()
            .map(|error| (&*error.code, error.span.map(|span| &text[span.start..span.end])));
        assert_eq!(found.collect::<Vec<_>>(), [(code, Some(place))], "{load}");
    }
}

#[test]
fn a_read_back_of_a_second_item_is_told_what_it_can_use() {
    let text = file(
        "users = 1\nsteps = [{ request = '/', effect = 'write', capture.a = 'body' }, \
         { request = '/', effect = 'write', capture.b = 'body' }]\nAFTER request = '/{{ b }}'",
    );
    let errors = parse(&text, &Format::default()).unwrap_err();
    let help = errors[0].help.as_deref().unwrap();
    assert!(help.contains("the first step with an `effect`"), "{help}");
}

#[test]
fn a_variable_that_every_branch_sets_can_be_used() {
    let text = file(
        "users = 1\nsteps = [{ one_of = [{ request = '/', set.a = '1' }, { request = '/', capture.a = 'body' }] }, { request = '/{{ a }}' }]",
    );
    let experiment = parse(&text, &Format::default()).unwrap();
    assert_eq!(
        experiment.load_names(),
        ["shop", "shop.step-1", "shop.step-2", "shop.step-3"]
    );
}

#[test]
fn a_header_of_the_load_goes_with_the_requests_that_know_its_variable() {
    let text = file(
        "users = 1\nheaders = { early = '{{ a }}', late = '{{ b }}' }\nsteps = [{ request = '/', capture.a = 'body' }, \
         { request = '/', effect = 'write', capture.b = 'body' }, { request = '/', capture.c = 'body' }]\nAFTER request = '/{{ b }}'",
    );
    let experiment = parse(&text, &Format::default()).unwrap();
    let load = &experiment.service().unwrap().loads[0];
    let counts: Vec<usize> = load
        .requests
        .iter()
        .map(|request| request.headers.len())
        .collect();
    assert_eq!(counts, [0, 1, 2]);
    assert_eq!(
        load.scenario
            .as_ref()
            .unwrap()
            .with_read_back_headers(&load.requests[0])
            .headers
            .len(),
        2
    );
}

#[test]
fn steps_nest_sixteen_deep() {
    let nested = |depth| {
        let steps = format!(
            "users = 1\n{} request = '/' {}",
            "steps = [{ repeat = 1000000, ".repeat(depth),
            "}]".repeat(depth)
        );
        parse(&file(&steps), &Format::default())
    };
    assert!(nested(16).is_ok());
    assert_eq!(
        nested(17).unwrap_err()[0].message,
        "steps are nested at most 16 deep"
    );
}

#[test]
fn conditions_that_can_hold_are_accepted() {
    for steps in [
        "{ each.a = '1..3', steps = [{ if = 'a > 1', request = '/' }] }",
        "{ each.a = '1..3', while = 'a < 3', request = '/' }",
        "{ while = '!a', request = '/', capture.a = 'body' }",
        "{ until = 'a', request = '/', capture.a = 'body' }",
        "{ repeat = 2, steps = [{ if = 'a', request = '/' }, { request = '/', capture.a = 'body' }] }",
        "{ request = '/', check = \"!(body contains 'Dear {{ customer }}')\" }",
    ] {
        let text = file(&format!("users = 1\nsteps = [{steps}]"));
        assert!(parse(&text, &Format::default()).is_ok(), "{steps}");
    }
}

#[test]
fn requests_share_the_pauses_of_their_iteration() {
    let text = file(
        "users = 1\nsteps = [{ request = '/', repeat = 4 }, { if = 'status == 429', think = '1m' }, { think = '4s..8s' }]",
    );
    let experiment = parse(&text, &Format::default()).unwrap();
    let scenario = experiment.service().unwrap().loads[0].scenario.as_ref().unwrap();

    let pauses = [1, 3, 9].map(|sent| scenario.pauses_for(sent));
    assert_eq!(
        pauses.map(|pause| (pause.min.as_secs(), pause.max.as_secs())),
        [(1, 2), (3, 6), (4, 8)]
    );
}
