//! Generates the reference of the experiment file from its parser: one page per table, with the common keys first.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use tally_config::Meaning;

use super::assert_generated;

/// Each page in `docs/reference/keys/`, and the places in a file that it covers. The first match counts.
const PAGES: [(&str, &str); 10] = [
    ("alternatives", super::spellings::ALTERNATIVES),
    (
        "platform",
        "platform load.expr fault.member fault.operation fault.part fault.duplicate fault.reorder fault.cache fault.how fault.offset",
    ),
    (
        "steps",
        "load.steps load.login load.setup load.teardown load.clear_cookies load.set load.on_failure",
    ),
    ("load", "load"),
    ("target", "target"),
    ("program", "program"),
    ("check", "check"),
    ("scrape", "scrape"),
    ("fault", "fault"),
    ("expect", "expect"),
];

/// The keys that most experiments need, for each long table.
const COMMON: [(&str, &str); 5] = [
    ("target", "url protocol headers timeout ready redirects"),
    ("program", "name command count ports environment ready"),
    (
        "load",
        "name request rate users stages think headers body form check data",
    ),
    ("load.steps", "name request headers body form check capture think"),
    ("fault", "name kind at for program role pick every"),
];

/// The schema's description of the key at a path, and whether the key is required.
fn described<'a>(schema: &'a Value, path: &[&str]) -> Option<(&'a Value, bool)> {
    let (first, rest) = path.split_first()?;
    if let Some(key) = schema["properties"].get(*first) {
        let mut required = schema["required"].as_array().into_iter().flatten();
        let is_required = required.any(|name| name.as_str() == Some(*first));
        return if rest.is_empty() {
            Some((key, is_required))
        } else {
            described(key, rest)
        };
    }
    let either = schema["oneOf"].as_array().into_iter().flatten();
    let mut inner = schema
        .get("items")
        .into_iter()
        .chain(schema.get("additionalProperties"))
        .chain(either);
    inner.find_map(|inner| described(inner, path))
}

/// A key's type, in a few words. The schema's choices include aliases, so only those in `documented` are listed.
fn type_of(key: &Value, documented: &[(&str, &str)]) -> String {
    let patterns = [
        ("|s|m|h))+$", "a duration"),
        ("/(s|m|h)$", "a rate"),
        ("GiB)$", "a size"),
        ("%$", "a share"),
        ("fixed-[0-9]+)$", "a policy"),
        ("{1,40}$", "a name"),
        ("{0,39}$", "a name"),
        ("*-?[0-9]+$", "a range"),
    ];
    let pattern = key["pattern"].as_str().unwrap_or_default();
    if let Some((_, words)) = patterns.iter().find(|(end, _)| pattern.ends_with(*end)) {
        return (*words).to_owned();
    }
    if let Some(names) = key["enum"].as_array() {
        let is_documented = |name: &&Value| {
            documented.is_empty() || documented.iter().any(|(word, _)| name.as_str() == Some(*word))
        };
        let names = names
            .iter()
            .filter(is_documented)
            .map(|name| match name.as_str() {
                Some(name) => format!("`{name}`"),
                None => format!("`{name}`"),
            });
        return names.collect::<Vec<_>>().join(", ");
    }
    if let Some(forms) = key["oneOf"].as_array().or(key["anyOf"].as_array()) {
        let mut forms: Vec<String> = forms.iter().map(|form| type_of(form, documented)).collect();
        forms.dedup();
        // Any string covers the names that the schema suggests.
        if forms.iter().any(|form| form == "a string") {
            forms.retain(|form| !form.starts_with('`') || form.starts_with("`true`"));
        }
        return forms.join(" or ");
    }
    match key["type"].as_str() {
        Some("integer" | "number") if key["maximum"].is_null() => "a number".to_owned(),
        Some("integer" | "number") => format!("{} to {}", key["minimum"], key["maximum"]),
        Some("boolean") => "`true` or `false`".to_owned(),
        Some("array") => "a list".to_owned(),
        None if key["$ref"].is_string() => "steps".to_owned(),
        None if key["type"][0] == "integer" => "a number or a string".to_owned(),
        None if key["type"][1] == "object" => "a string, a table or a list".to_owned(),
        Some("object") => "a table".to_owned(),
        _ => "a string".to_owned(),
    }
}

/// Whether `name` is at the path `place` or below it.
fn is_within(name: &Meaning, place: &str) -> bool {
    let rest = name.place.strip_prefix(place);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// The keys of `[[load]]` that only models have. Their help begins with the models that take them.
fn model_keys(names: &[Meaning]) -> Vec<&str> {
    let is_model = |word: &str| {
        names
            .iter()
            .any(|name| name.place == "load.model" && name.name == word)
    };
    let keys = names
        .iter()
        .filter(|key| is_within(key, "load") && key.help.split([':', ',']).next().is_some_and(is_model));
    keys.map(|key| key.place.as_str()).chain(["load.model"]).collect()
}

fn page_of(name: &Meaning, model_keys: &[&str]) -> String {
    let covers = |(_, places): &&(&str, &str)| places.split(' ').any(|place| is_within(name, place));
    let page = match PAGES.iter().find(covers).filter(|_| name.place.contains('.')) {
        None if name.place.is_empty() => return "docs/reference/error-codes.md".to_owned(),
        None => return "docs/reference/experiment-file.md".to_owned(),
        Some(_) if model_keys.iter().any(|key| is_within(name, key)) => "model",
        Some(_) if name.place == "fault.role" && !name.is_key => "platform",
        Some(_) if name.place == "load.pattern" && name.name == "ramp" => "alternatives",
        Some((page, _)) => page,
    };
    format!("docs/reference/keys/{page}.md")
}

/// The position of a key among the common ones of its table.
fn rank(name: &Meaning) -> Option<usize> {
    let (table, key) = name.place.rsplit_once('.').filter(|_| name.is_key)?;
    let (_, common) = COMMON.iter().find(|(known, _)| *known == table)?;
    common.split(' ').position(|known| known == key)
}

fn row(name: &Meaning, schema: &Value) -> String {
    let help = name.help.replace('|', "\\|");
    if !name.is_key {
        return format!("| `{}` | {help} |\n", name.name);
    }
    let path: Vec<&str> = name.place.split('.').collect();
    let Some((key, is_required)) = described(schema, &path) else {
        panic!("the schema lacks `{}`", name.place);
    };
    let required = if is_required { "Required. " } else { "" };
    format!(
        "| `{}` | {} | {required}{help} |\n",
        name.name,
        type_of(key, name.values)
    )
}

/// A section for each topic. A row that the page has already is only named.
fn sections(names: &[&Meaning], schema: &Value) -> String {
    let (mut text, mut listed) = (String::new(), BTreeSet::new());
    for topic in names.chunk_by(|a, b| a.topic == b.topic) {
        let (mut new, known): (Vec<&Meaning>, Vec<&Meaning>) =
            topic.iter().partition(|name| listed.insert(row(name, schema)));
        let head = match (topic[0].is_key, new.is_empty()) {
            (true, _) => "| key | type | meaning |\n|---|---|---|",
            (false, false) => "| name | meaning |\n|---|---|",
            (false, true) => continue,
        };
        text += &format!("\n## {}\n", topic[0].topic);
        new.sort_by_key(|name| rank(name).unwrap_or(usize::MAX));
        let parts = new.chunk_by(|a, b| rank(a).is_some() == rank(b).is_some());
        for (part, lead) in parts.zip(["", "Less common:\n\n"]) {
            text += &format!("\n{lead}{head}\n");
            text.extend(part.iter().map(|name| row(name, schema)));
        }
        if !known.is_empty() {
            let known: Vec<String> = known.iter().map(|name| format!("`{}`", name.name)).collect();
            text += &format!("\nAs above: {}.\n", known.join(", "));
        }
    }
    text + "\n"
}

#[test]
fn every_name_of_experiments_is_on_its_page() {
    let schema = tally_config::schema(tally_platform_config::format());
    let mut names = tally_config::vocabulary(tally_platform_config::format());
    names.sort_by_key(|name| !name.is_key);
    let model_keys = model_keys(&names);
    let mut pages = BTreeMap::<String, Vec<&Meaning>>::new();
    for name in &names {
        pages.entry(page_of(name, &model_keys)).or_default().push(name);
    }
    for (page, names) in pages {
        let mut text = sections(&names, &schema);
        // Links in the help are relative to `docs/reference/`.
        if page.contains("/keys/") {
            text = text.replace("](", "](../");
        }
        assert_generated(&page, &text);
    }
}
