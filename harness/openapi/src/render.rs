//! Writes a plan as an experiment file, laid out and commented as a person would write it.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::error::LeftOut;
use crate::life::{Effect, Step};
use crate::plan::{Load, Plan};
use crate::request::Request;
use crate::server::Server;
use crate::settings::{Amount, Settings};
use crate::words::quoted;

/// The share of items that are deleted. A deletion hides whether the writes before it were kept, so most stay.
const DELETED_SHARE: f64 = 0.25;
/// The most bytes of the list of what is left out.
const MAX_LIST_BYTES: usize = 100 << 10;

/// The lines of a file.
#[derive(Default)]
struct File {
    text: String,
    /// The headers that all requests have, which `[target]` states once.
    common: BTreeMap<String, String>,
}

pub(crate) fn experiment(plan: &Plan, server: &Server, title: &str, settings: &Settings) -> String {
    let mut requests = plan
        .loads
        .iter()
        .flat_map(|load| &load.steps)
        .map(|step| &step.request);
    let mut common = requests.next().map_or_default(|first| first.headers.clone());
    for request in requests {
        common.retain(|name, value| request.headers.get(name) == Some(value));
    }
    let mut file = File {
        common,
        ..File::default()
    };

    file.line(&format!("# From the description of {}.", quoted(title)));
    file.line("# Its steps are inferred, so a run first tries each. `tally run --once` shows their requests and responses.");
    for (variable, purpose) in &plan.variables {
        file.line(&format!("# Set {variable} to {purpose}."));
    }
    file.line("version = 1");
    file.entry("name", &settings.name);
    let measure = duration(settings.length);
    file.line(&format!(
        "phases = {{ measure = \"{measure}\", drain = \"10s\" }}"
    ));
    if !settings.allowed_hosts.is_empty() {
        file.line(&format!("safety.hosts = {}", list(&settings.allowed_hosts)));
    }
    file.service(server, settings);
    for load in &plan.loads {
        file.load(load, settings.amount, plan.loads.len());
    }
    if !settings.command.is_empty() {
        file.line("\n[[fault]]   # kill -9, and start again\nname = \"crash\"\nkind = \"kill\"");
        file.entry("at", &duration(settings.length / 2));
        file.entry(
            "for",
            &duration((settings.length / 10).min(Duration::from_secs(1))),
        );
    }
    if plan.loads.iter().any(|load| !load.read_backs.is_empty()) {
        file.line("\n[[expect]]\nthat = \"lost == 0 && wrong == 0\"\nwhen = \"always\"");
    }
    file.left_out(&plan.left_out);
    file.text
}

impl File {
    fn line(&mut self, line: &str) {
        self.text.push_str(line);
        self.text.push('\n');
    }

    fn entry(&mut self, key: &str, value: &str) {
        self.line(&format!("{key} = {}", string(value)));
    }

    /// An entry of the table `table`: `headers.accept = "..."`.
    fn entry_in(&mut self, table: &str, key: &str, value: &str) {
        let is_bare = !key.is_empty() && key.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
        self.entry(
            &format!("{table}.{}", if is_bare { key.to_owned() } else { string(key) }),
            value,
        );
    }

    fn service(&mut self, server: &Server, settings: &Settings) {
        if server.url.is_some() || !self.common.is_empty() {
            self.line("\n[target]");
        }
        if server.is_unknown {
            self.line("# The description names no server. Write its address here.");
        }
        if let Some(url) = &server.url {
            self.entry("url", url);
        }
        for (name, value) in self.common.clone() {
            self.entry_in("headers", &name, &value);
        }
        if !settings.command.is_empty() {
            self.line("\n[[program]]\nname = \"service\"");
            self.line(&format!("command = {}", list(&settings.command)));
            if let Some(folder) = &settings.working_dir {
                self.entry("working_dir", folder);
            }
        }
    }

    fn load(&mut self, load: &Load, amount: Amount, load_count: usize) {
        self.line("\n[[load]]");
        self.entry("name", &load.name);
        self.line("inferred = true");
        match amount {
            Amount::FewUsers => self.line("users = 2\nthink = \"20ms..80ms\""),
            Amount::Rate(requests) => {
                let share = |step: &Step| {
                    if step.effect == Some(Effect::Delete) {
                        DELETED_SHARE
                    } else {
                        1.0
                    }
                };
                let iterations = requests / load_count as f64 / load.steps.iter().map(share).sum::<f64>();
                self.entry(
                    "rate",
                    &format!("{}/s", (iterations * 1e3).floor().max(1.0) / 1e3),
                );
                // At constant rates, all loads would send at the same instants.
                if load_count > 1 {
                    self.entry("pattern", "poisson");
                }
            }
        }
        if load.is_independent && load.steps.len() > 1 {
            self.entry("on_failure", "continue");
        }
        for step in &load.steps {
            self.step(step);
        }
        for read in &load.read_backs {
            self.line("\n[[check]]   # reads back every acknowledged write");
            self.entry("name", &format!("{}-kept", load.name));
            self.entry("load", &load.name);
            self.entry("when", "after");
            self.request(&read.request);
            self.entry("that", read.check.as_deref().unwrap_or_default());
        }
    }

    fn step(&mut self, step: &Step) {
        let comment = if step.check.is_some() {
            "   # goes on only with the iteration's own item"
        } else {
            ""
        };
        self.line(&format!("\n[[load.steps]]{comment}"));
        self.entry("name", &step.name);
        if step.effect == Some(Effect::Delete) {
            // With few iterations, chance alone may skip every deletion.
            self.line(&format!("chance = {DELETED_SHARE}\noptional = true"));
        }
        for (variable, placeholder) in &step.set {
            self.entry_in("set", variable, &format!("{{{{ {placeholder} }}}}"));
        }
        self.request(&step.request);
        for (variable, expression) in &step.captures {
            self.entry_in("capture", variable, expression);
        }
        if let Some(check) = &step.check {
            self.entry("check", check);
        }
        match step.effect {
            Some(Effect::Write) => self.entry("effect", "write"),
            Some(Effect::Delete) => self.entry("effect", "delete"),
            None => {}
        }
    }

    fn request(&mut self, request: &Request) {
        self.entry("request", &request.line);
        for (name, value) in &request.headers {
            if !self.common.contains_key(name) {
                self.entry_in("headers", name, value);
            }
        }
        if let Some(body) = &request.body {
            self.entry("body", body);
        }
        for (name, value) in &request.form {
            self.entry_in("form", name, value);
        }
    }

    fn left_out(&mut self, left_out: &[LeftOut]) {
        let end = self.text.len() + MAX_LIST_BYTES;
        let mut listed = 0;
        for (reason, operations) in LeftOut::by_reason(left_out) {
            for (index, operation) in operations.into_iter().enumerate() {
                if self.text.len() > end {
                    break;
                }
                if index == 0 {
                    self.line(&format!("\n# Left out ({reason}):"));
                }
                self.line(&format!("#   {operation}"));
                listed += 1;
            }
        }
        if listed < left_out.len() {
            self.line(&format!(
                "\n# {} more are left out; `tally import --json` lists all.",
                left_out.len() - listed
            ));
        }
    }
}

fn duration(duration: Duration) -> String {
    match duration.as_millis() {
        milliseconds if milliseconds % 1_000 == 0 => format!("{}s", duration.as_secs()),
        milliseconds => format!("{milliseconds}ms"),
    }
}

fn list(texts: &[String]) -> String {
    let strings: Vec<String> = texts.iter().map(|text| string(text)).collect();
    format!("[{}]", strings.join(", "))
}

/// A TOML string on one line. It has only printable ASCII, so that nothing in it is invisible or changed by printing.
fn string(text: &str) -> String {
    let is_printable = |c: char| matches!(c, ' '..='~');
    if text.contains(['"', '\\']) && text.chars().all(|c| is_printable(c) && c != '\'') {
        return format!("'{text}'");
    }
    let escape = |c: char| match c {
        '"' | '\\' => format!("\\{c}"),
        c if is_printable(c) => c.to_string(),
        '\0'..='\u{ffff}' => format!("\\u{:04X}", u32::from(c)),
        _ => format!("\\U{:08X}", u32::from(c)),
    };
    format!("\"{}\"", text.chars().map(escape).collect::<String>())
}
