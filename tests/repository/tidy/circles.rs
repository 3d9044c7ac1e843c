//! Finds import cycles among the files of a crate.
//!
//! Modules are compared with their siblings; a module and its children count as one, and children may use their parent.

use std::collections::{BTreeMap, BTreeSet};

use regex::Regex;

use super::File;

/// The path of a module or an item from the root of its crate.
type ItemPath = Vec<String>;

/// For each module of a crate, the paths that it names, each with the name that it binds if it is a `use`.
type Modules = BTreeMap<ItemPath, Vec<(ItemPath, Option<String>)>>;

/// Every module that is part of a cycle, with the sibling through which it is.
pub(crate) fn violations(files: &[File]) -> Vec<String> {
    let mut found = Vec::new();
    for (root, modules) in crates(files) {
        let mut edges = BTreeSet::new();
        for (from, paths) in &modules {
            for to in paths
                .iter()
                .filter_map(|(path, _)| resolve(&modules, from, path, 0))
            {
                if let Some(fork) = from.iter().zip(&to).position(|(a, b)| a != b) {
                    edges.insert((from[..=fork].join("/"), to[..=fork].join("/")));
                }
            }
        }
        let cyclic = edges.iter().filter(|(from, to)| reaches(&edges, to, from));
        found.extend(cyclic.map(|(from, to)| format!("{root}/src/{from}.rs uses {to}")));
    }
    found
}

#[allow(clippy::unwrap_used, reason = "the patterns are constants")]
fn crates(files: &[File]) -> BTreeMap<&str, Modules> {
    let noise =
        Regex::new(r#"//.*|'\\?"'|"(?s:\\.|[^"\\])*"|(?ms:^#\[cfg\(test\)\]\n(#\[[^\n]*\n)*mod \w+ \{.*)"#)
            .unwrap();
    let paths = Regex::new(r"\buse ([^;]*);|\b(?:crate|super)(?:::\w+)+").unwrap();
    let mut crates = BTreeMap::<&str, Modules>::new();
    for file in files.iter().filter(|file| file.is_rust()) {
        let Some((root, inside)) = file.path.split_once("/src/") else {
            continue;
        };
        let names = inside.trim_end_matches(".rs").split('/');
        let module: ItemPath = names.filter(|name| *name != "lib").map(str::to_owned).collect();
        if module.iter().any(|name| name == "tests" || name == "main") {
            continue;
        }
        let code = noise.replace_all(&file.text, "");
        let mut named = Vec::new();
        for found in paths.captures_iter(&code) {
            for tree in found
                .get(1)
                .map_or(vec![found[0].to_owned()], |tree| flatten(tree.as_str()))
            {
                let (path, alias) = tree
                    .split_once(" as ")
                    .map_or((&*tree, None), |(a, b)| (a, Some(b)));
                let path: ItemPath = path.split("::").map(|name| name.trim().to_owned()).collect();
                let binds = alias.map(str::to_owned).or_else(|| path.last().cloned());
                named.push((path, found.get(1).and(binds)));
            }
        }
        crates.entry(root).or_default().insert(module, named);
    }
    crates
}

/// `a::{b, c::{d, e}}` as `a::b`, `a::c::d` and `a::c::e`.
fn flatten(tree: &str) -> Vec<String> {
    let Some((prefix, inside)) = tree.trim().split_once('{') else {
        return vec![tree.trim().to_owned()];
    };
    let mut depth = 0;
    let items = inside[..inside.len() - 1].split(|c| {
        depth += i32::from(c == '{') - i32::from(c == '}');
        c == ',' && depth == 0
    });
    let items = items.filter(|item| !item.trim().is_empty());
    items
        .flat_map(flatten)
        .map(|item| format!("{prefix}{item}"))
        .collect()
}

/// The module that defines what `path` names inside `from`, through re-exports; none if it is in another crate.
fn resolve(modules: &Modules, from: &[String], path: &[String], hops: u32) -> Option<ItemPath> {
    let up = path.iter().take_while(|name| *name == "super").count();
    let whole = match path[0].as_str() {
        "crate" => path[1..].to_vec(),
        "self" => [from, &path[1..]].concat(),
        "super" => [&from[..from.len().checked_sub(up)?], &path[up..]].concat(),
        _ => Some([from, path].concat()).filter(|whole| modules.contains_key(&whole[..=from.len()]))?,
    };
    let depth = (0..=whole.len()).rfind(|depth| modules.contains_key(&whole[..*depth]))?;
    let module = &whole[..depth];
    let item = whole.get(depth).filter(|_| hops < 8);
    match modules[module]
        .iter()
        .find(|(_, binds)| item.is_some() && binds.as_ref() == item)
    {
        Some((source, _)) => resolve(modules, module, source, hops + 1),
        None => Some(module.to_vec()),
    }
}

fn reaches(edges: &BTreeSet<(String, String)>, from: &str, goal: &str) -> bool {
    let (mut seen, mut open) = (BTreeSet::from([from]), vec![from]);
    while let Some(at) = open.pop() {
        let next = edges
            .iter()
            .filter(|(from, _)| from == at)
            .map(|(_, to)| to.as_str());
        open.extend(next.filter(|to| seen.insert(to)));
    }
    seen.contains(goal)
}
