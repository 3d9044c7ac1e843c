//! Parses a description with the files that it refers to, and follows its references.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use serde_json::Value;
use serde_saphyr::{DuplicateKeyPolicy, NonFiniteFloatPolicy};
use tally_request::import::{is_curl, is_har};

use crate::error::{Error, Reason, Unreadable};
use crate::words::quoted;

/// The most bytes of a description, with all its files.
pub const MAX_BYTES: usize = 64 << 20;
const MAX_FILES: usize = 5_000;
/// The most nodes of a YAML file, with its aliases expanded.
const MAX_YAML_NODES: usize = 8_000_000;
/// The longest chain of references that only point to each other.
const MAX_HOPS: usize = 32;
/// The most nodes that an import visits. A few references can describe an exponentially large value.
const MAX_WORK: usize = 2_000_000;

/// Returns the text of a file, given its path below the description's folder. It must refuse links that lead out of it.
pub type ReadFile<'a> = dyn Fn(&str) -> Result<String, Unreadable> + 'a;

/// Whether a file that begins with `start` is meant as a description.
pub fn is_description(start: &str) -> bool {
    // A comment or a code fence before JSON is then reported as a flaw of the description.
    let may_be_json = start.trim_start().starts_with('{') || !is_curl(start);
    let has_key = |key: &str| {
        let quoted_key = format!("\"{key}\"");
        let mut after_key = start.split(&quoted_key).skip(1);
        let mut yaml_keys = start.lines().filter_map(|line| line.split_once(':'));
        (may_be_json && after_key.any(|rest| rest.trim_start().starts_with(':')))
            || yaml_keys.any(|(found, _)| found.trim_matches(['"', '\'']) == key)
    };
    if is_har(start) && start.contains("\"entries\"") {
        return false;
    }
    // With sorted keys, the version comes after megabytes of schemas.
    let has_section = || ["paths", "components", "definitions"].into_iter().any(has_key);
    has_key("openapi") || has_key("swagger") || (has_section() && !is_curl(start))
}

/// A parsed description.
pub(crate) struct Document {
    root: Value,
    /// The other files, by their path from the description's folder. Every reference in any file has that path too.
    files: BTreeMap<String, Result<Value, Unreadable>>,
    work_left: Cell<usize>,
    /// The patterns that have been compiled.
    pub(crate) patterns: RefCell<BTreeMap<String, Option<regex::bytes::Regex>>>,
}

impl Document {
    pub(crate) fn read(text: &str, read_file: &ReadFile<'_>) -> Result<Self, Error> {
        let mut root = parse(text)?;
        // Without quotes, YAML makes a number of the version.
        let version = |key: &str| root[key].to_string().trim_matches('"').to_owned();
        if !version("openapi").starts_with('3') && !version("swagger").starts_with('2') {
            return Err(Error::Version);
        }

        let mut wanted = Vec::new();
        anchor_references(&mut root, "", &mut wanted);
        let mut files = BTreeMap::new();
        let mut bytes = text.len();
        while let Some((name, refusal)) = wanted.pop() {
            if files.contains_key(&name) {
                continue;
            }
            let text = match refusal {
                Some(refusal) => Err(refusal),
                None if files.len() >= MAX_FILES || bytes > MAX_BYTES => Err(Unreadable::TooMuch),
                None => read_file(&name),
            };
            let file = text.and_then(|text| {
                bytes += text.len();
                let mut file = parse(&text).map_err(|error| Unreadable::File(quoted(&error.to_string())))?;
                anchor_references(&mut file, &name, &mut wanted);
                Ok(file)
            });
            files.insert(name, file);
        }
        Ok(Self {
            root,
            files,
            work_left: Cell::new(MAX_WORK),
            patterns: RefCell::default(),
        })
    }

    pub(crate) const fn root(&self) -> &Value {
        &self.root
    }

    pub(crate) fn title(&self) -> &str {
        let title = self.root["info"]["title"].as_str();
        title.filter(|title| !title.is_empty()).unwrap_or("an API")
    }

    /// Counts `nodes` towards the limit of the whole import.
    pub(crate) fn spend(&self, nodes: usize) -> Result<(), Reason> {
        let left = self.work_left.get().checked_sub(nodes);
        self.work_left.set(left.unwrap_or(0));
        left.map(drop).ok_or(Reason::TooLarge)
    }

    /// What `node` stands for: itself, unless it is a reference.
    pub(crate) fn resolve<'d>(&'d self, start: &'d Value) -> Result<&'d Value, Reason> {
        let mut node = start;
        for _ in 0..MAX_HOPS {
            match node["$ref"].as_str() {
                Some(reference) => node = self.follow(reference)?,
                None => return Ok(node),
            }
        }
        let reference = start["$ref"].as_str().unwrap_or_default();
        Err(Reason::Reference(quoted(reference), Unreadable::Cycle))
    }

    /// The node that a reference points to.
    pub(crate) fn follow(&self, reference: &str) -> Result<&Value, Reason> {
        self.spend(1 + reference.len() / 256)?;
        let refuse = |why| Reason::Reference(quoted(reference), why);
        let (name, pointer) = reference.split_once('#').unwrap_or((reference, ""));
        let file = match self.files.get(name) {
            _ if name.is_empty() => &self.root,
            Some(file) => file.as_ref().map_err(|why| refuse(why.clone()))?,
            None => return Err(refuse(Unreadable::Missing)),
        };
        file.pointer(&percent_decode_str(pointer).decode_utf8_lossy())
            .ok_or_else(|| refuse(Unreadable::Missing))
    }
}

/// The elements of a list; none of anything else.
pub(crate) fn elements(node: &Value) -> &[Value] {
    node.as_array().map_or(&[], Vec::as_slice)
}

/// The entries of a map; none of anything else.
pub(crate) fn entries(node: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let entries = node.as_object().into_iter().flatten();
    entries.map(|(key, value)| (key.as_str(), value))
}

fn parse(text: &str) -> Result<Value, Error> {
    let invalid = |format, message| Error::Syntax { format, message };
    if text.trim_start().starts_with('{') {
        return text
            .parse()
            .map_err(|error: serde_json::Error| invalid("JSON", error.to_string()));
    }
    // OpenAPI asks for YAML 1.2, in which the country `NO` is no boolean.
    let options = serde_saphyr::options! {
        strict_booleans: true,
        duplicate_keys: DuplicateKeyPolicy::LastWins,
        non_finite_float_policy: NonFiniteFloatPolicy::AsString,
        with_snippet: false,
        budget: serde_saphyr::budget! {
            max_nodes: MAX_YAML_NODES,
            max_events: 2 * MAX_YAML_NODES,
            enforce_alias_anchor_ratio: false,
        },
    };
    serde_saphyr::from_str_with_options(text, options).map_err(|error| invalid("YAML", error.to_string()))
}

/// Makes the references below `node`, which is in `file`, relative to the description's folder. Adds the files that they
/// name to `wanted`, each with the reason not to read it, if there is one. The parsers limit the depth of the recursion.
fn anchor_references(node: &mut Value, file: &str, wanted: &mut Vec<(String, Option<Unreadable>)>) {
    match node {
        Value::Array(list) => list
            .iter_mut()
            .for_each(|child| anchor_references(child, file, wanted)),
        Value::Object(map) => {
            for (key, child) in map {
                match child {
                    Value::String(reference) if key == "$ref" && reference.starts_with('#') => {
                        reference.insert_str(0, file);
                    }
                    Value::String(reference) if key == "$ref" => {
                        let end = reference.find('#').unwrap_or(reference.len());
                        match path_in_folder(file, &reference[..end]) {
                            Ok(path) => {
                                reference.replace_range(..end, &path);
                                wanted.push((path, None));
                            }
                            Err(refusal) => wanted.push((reference[..end].to_owned(), Some(refusal))),
                        }
                    }
                    _ => anchor_references(child, file, wanted),
                }
            }
        }
        _ => {}
    }
}

/// The path from the description's folder to `target`, which `file` names.
fn path_in_folder(file: &str, target: &str) -> Result<String, Unreadable> {
    let target = percent_decode_str(target).decode_utf8_lossy();
    if target.contains(':') || target.starts_with("//") {
        return Err(Unreadable::Remote);
    }
    if target.starts_with('/') {
        return Err(Unreadable::Outside);
    }
    let mut path: Vec<&str> = file.split('/').collect();
    path.pop();
    for part in target.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(path.pop().ok_or(Unreadable::Outside)?),
            _ => path.push(part),
        }
    }
    Ok(path.join("/"))
}
