//! `tally init --from compose.yaml`: a first experiment that loads the application and breaks its dependency.

mod choice;
mod service;

use std::path::Path;

use tally_config::Invalid;
use tally_output::{CommandError, Output};

use crate::experiment_file::text;
use service::Service;

const ETCD_PORT: u64 = 2379;
const REDIS_PORT: u64 = 6379;
const POSTGRES_PORT: u64 = 5432;

/// The text of an experiment in `directory`. Prints what the Compose file does not show.
pub(super) fn experiment(file: &Path, directory: &Path, output: &Output) -> Result<String, CommandError> {
    // With a directory, Compose merges the files as it does for `docker compose up`.
    let overrides = tally_container_target::compose_overrides(file);
    let source = match &overrides {
        Some(_) => Path::new(".").join(file).with_file_name(""),
        None => file.to_owned(),
    };
    let described = tally_container_target::describe_compose(&source)
        .map_err(|Invalid { problem, help }| CommandError::refusal(problem, help))?;
    if described.is_empty() {
        return Err(CommandError::refusal(
            format!("{} starts no service", file.display()),
            "if its services have `profiles`, name one in COMPOSE_PROFILES",
        ));
    }
    let services: Vec<_> = described
        .iter()
        .map(|(service, definition)| Service::new(&service.name, definition))
        .collect();
    if services
        .iter()
        .all(|service| service.candidate_ports().is_empty() && !service.is_published())
    {
        return Err(CommandError::refusal(
            format!(
                "cannot tell where the load should go: no service of {} names a port for it",
                file.display()
            ),
            "add `expose: [8080]` to the one that is to receive the load",
        ));
    }

    let draft = Draft::of(&services);
    for doubt in &draft.doubts {
        output.line(&format!("cannot tell {doubt}"));
    }
    if let Some(preparation) = &draft.preparation {
        output.line(preparation);
    }

    if let Some(overrides) = &overrides {
        output.line(&format!(
            "the experiment also applies {overrides}, as `docker compose up` does"
        ));
    }

    // The path is written relative to the experiment's directory if it lies inside it.
    let [source, directory] =
        [source.as_path(), directory].map(|path| std::path::absolute(path).unwrap_or_default());
    let source = source
        .strip_prefix(directory)
        .unwrap_or(&source)
        .to_string_lossy();
    let file = text(if source.is_empty() { "." } else { &source });
    let Draft {
        target,
        request,
        victim,
        ..
    } = draft;
    Ok(format!(
        r#"# Starts the Compose file, kills a container under load, and expects the service to recover.
version = 1
name = "compose"
phases = {{ measure = "15s", drain = "10s" }}

[target]
compose = {file}
{target}timeout = "2s"

[[load]]
name = "requests"
rate = "20/s"
request = "{request}"   # choose one that needs the victim

[[fault]]
name = "crash"
kind = "kill"
{victim}
at = "2s"
for = "2s"

[[expect]]
that = "time_to_recover < 30s"
"#
    ))
}

/// The parts of the experiment that follow from the services. A key that the file does not show is commented out.
struct Draft {
    /// TOML lines for the `[target]` table.
    target: String,
    /// The request of the load, which must not change any data.
    request: String,
    /// The TOML line that names the service to kill.
    victim: String,
    /// What the Compose file does not show. Each entry is printed after the words "cannot tell".
    doubts: Vec<String>,
    /// What the user must do before the experiment can run.
    preparation: Option<String>,
}

impl Draft {
    fn of<'a>(all: &'a [Service<'a>]) -> Self {
        let mut draft = Self {
            target: String::new(),
            request: "GET /".to_owned(),
            victim: "# program = \"db\"   # the victim; by default one that receives the load".to_owned(),
            doubts: Vec::new(),
            preparation: None,
        };
        let load_receivers = match choice::application(all) {
            Ok(load_receivers) => load_receivers,
            Err(candidates) => {
                let names = tally_config::quoted(candidates.iter().map(|service| service.name), " or ");
                draft.target = format!(
                    "# services = []   # those that receive the load: {names}\n# port = 8080   # inside the container\n"
                );
                draft.doubts.push(format!(
                    "whether the application is {names}: set `services`, `port` and the fault's `program`"
                ));
                return draft;
            }
        };

        let application = load_receivers[0];
        let names = toml::Value::Array(load_receivers.iter().map(|service| text(service.name)).collect());
        draft.target = format!("services = {names}   # those that receive the load\n");
        if let [port] = application.candidate_ports()[..] {
            draft.target += &format!("port = {port}   # inside the container\n");
            draft.add_protocol(application, port);
        } else {
            draft.target += "# port = 8080   # inside the container\n";
            draft.doubts.push(format!(
                "on which port `{}` takes requests: set `port`",
                application.name
            ));
        }

        if let Some(victim) = choice::victim(application, all) {
            let node = text(&tally_config::node_name(victim.name));
            draft.victim = format!("program = {node}   # `{}` depends on it", application.name);
        } else if !application.is_backing() && all.len() > load_receivers.len() {
            draft.doubts.push(format!(
                "what `{}` depends on, so it is the victim itself: set the fault's `program`",
                application.name
            ));
        }
        draft
    }

    /// Makes the experiment read the password from the environment `variable`, so that the file holds no secret.
    fn add_password(&mut self, service: &Service<'_>, variable: &str) {
        self.target += &format!("password = \"{{{{ env.{variable} }}}}\"\n");
        self.preparation = Some(format!(
            "before the run, export {variable} with the password of `{}`",
            service.name
        ));
    }

    /// Sets the protocol, the credentials and a harmless request for `service`, which is loaded on `port`.
    fn add_protocol(&mut self, service: &Service<'_>, port: u64) {
        match service.usual_port {
            Some(ETCD_PORT) => self.request = "GET /health".to_owned(),
            Some(REDIS_PORT) => {
                self.target += "protocol = \"redis\"\n";
                self.request = "PING".to_owned();
                let has_variable = service.definition["environment"]["REDIS_PASSWORD"].is_string();
                let has_flag = service.definition["command"]
                    .to_string()
                    .contains("--requirepass");
                if has_variable || has_flag {
                    self.add_password(service, "REDIS_PASSWORD");
                }
            }
            Some(POSTGRES_PORT) => {
                self.target += "protocol = \"postgres\"\n";
                self.request = "SELECT 1".to_owned();

                let variables = &service.definition["environment"];
                for (key, variable) in [("username", "POSTGRES_USER"), ("database", "POSTGRES_DB")] {
                    if let Some(value) = variables[variable].as_str() {
                        self.target += &format!("{key} = {}\n", text(value));
                    }
                }
                if variables["POSTGRES_PASSWORD"].is_string()
                    || variables["POSTGRES_PASSWORD_FILE"].is_string()
                {
                    self.add_password(service, "POSTGRES_PASSWORD");
                }
            }
            _ => match service.health_check() {
                Some((checked_port, path)) if checked_port == port => self.request = format!("GET {path}"),
                _ => {
                    self.target += "# HTTP is a guess: for anything else, set `protocol` or `driver`.\n";
                    if service.is_backing() {
                        self.doubts.push(format!(
                            "how to talk to `{}`: set `protocol` or `driver`",
                            service.name
                        ));
                    }
                }
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn service(image: &str, ports: &[u16], needs: &[&str]) -> Value {
        let mut service = json!({ "image": image });
        if !ports.is_empty() {
            service["ports"] = ports.iter().map(|port| json!({ "target": port })).collect();
        }
        for other in needs {
            service["depends_on"][other] = json!({});
        }
        service
    }

    /// The keys that are set, the request and the doubts, in one line.
    fn drafted(services: Value) -> String {
        let all: Vec<_> = services
            .as_object()
            .unwrap()
            .iter()
            .map(|(name, service)| Service::new(name, service))
            .collect();
        let draft = Draft::of(&all);
        let text = [draft.target, draft.victim, draft.request, draft.doubts.join("\n")].join("\n");
        let lines = text
            .lines()
            .map(|line| line.split(['#', ':']).next().unwrap().trim());
        lines
            .filter(|line| !line.is_empty())
            .collect::<Vec<_>>()
            .join("; ")
            .replace('"', "")
    }

    #[test]
    fn the_api_gets_the_load_and_its_database_the_fault() {
        let services = json!({
            "admin": service("adminer", &[8080], &["Main_Store"]),
            "cache": service("redis:7", &[6379], &[]),
            "Main_Store": service("mysql:8", &[3306], &[]),
            "front": service("node", &[3000], &["web"]),
            "web": service("shop-mysql", &[9229, 8000], &["cache", "Main_Store"]),
            "worker": service("shop", &[], &["Main_Store"]),
        });
        assert_eq!(
            drafted(services),
            "services = [web]; port = 8000; program = main-store; GET /"
        );
    }

    #[test]
    fn a_health_check_shows_the_port_and_a_url_the_dependency() {
        let web = json!({
            "healthcheck": { "test": ["CMD-SHELL", "curl -f http://localhost:8000/up || exit 1"] },
            "environment": { "CACHE": "redis://cache/0" },
        });
        let services = json!({ "cache": service("redis", &[], &[]), "web": web });
        assert_eq!(
            drafted(services),
            "services = [web]; port = 8000; program = cache; GET /up"
        );
    }

    #[test]
    fn fastcgi_is_loaded_through_its_web_server() {
        let services = json!({
            "app": service("php:8-fpm", &[9000], &["db"]),
            "db": service("mariadb", &[], &[]),
            "nginx": service("nginx", &[443, 80], &["app"]),
        });
        assert_eq!(
            drafted(services),
            "services = [nginx]; port = 80; program = db; GET /"
        );
    }

    #[test]
    fn a_cluster_without_an_application_is_loaded_itself() {
        let services = json!({ "a": service("redis", &[], &["b"]), "b": service("redis", &[], &[]) });
        assert_eq!(
            drafted(services),
            "services = [a, b]; port = 6379; protocol = redis; PING"
        );
    }

    #[test]
    fn a_password_comes_from_the_environment() {
        let services = json!({ "a": { "image": "redis", "command": ["--requirepass", "sesame"] } });
        assert!(drafted(services).contains("password = {{ env.REDIS_PASSWORD }};"));
    }

    #[test]
    fn what_the_file_does_not_show_is_left_open() {
        let db = service("postgres", &[5432], &[]);
        for (services, expected) in [
            (
                json!({ "a": service("x", &[80], &["db"]), "b": service("y", &[80], &["db"]), "db": db }),
                "GET /; whether the application is `a` or `b`",
            ),
            (
                json!({ "a": service("x", &[], &["b"]), "b": service("y", &[7000], &[]) }),
                "GET /; whether the application is `a` or `b`",
            ),
            (
                json!({ "a": service("x", &[], &["db"]), "db": db }),
                "services = [a]; program = db; GET /; on which port `a` takes requests",
            ),
            (
                json!({ "a": service("x", &[80], &[]), "db": db }),
                "services = [a]; port = 80; GET /; what `a` depends on, so it is the victim itself",
            ),
        ] {
            assert_eq!(drafted(services), expected);
        }
    }
}
