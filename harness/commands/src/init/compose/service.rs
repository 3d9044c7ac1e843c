//! What a Compose file shows of one service: its role, its ports, and what it talks to.

use std::collections::BTreeSet;

use serde_json::{Value, json};

/// What a service is for. The roles that make the best victims of a fault come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Database,
    /// A cache, a broker or a search index.
    Middleware,
    Application,
    /// Administration or monitoring, which users' requests do not pass.
    Tool,
}

/// Well-known servers: their space-separated names, their role, and the port that identifies them, if there is one.
const SERVERS: [(&str, Role, Option<u64>); 15] = [
    ("sentinel", Role::Middleware, Some(26379)),
    (
        "postgres postgresql postgis pgvector timescaledb pgbouncer",
        Role::Database,
        Some(5432),
    ),
    ("mysql mariadb percona", Role::Database, Some(3306)),
    ("mongo mongodb", Role::Database, Some(27017)),
    ("mssql sqlserver", Role::Database, Some(1433)),
    ("cassandra scylla", Role::Database, Some(9042)),
    ("etcd", Role::Database, Some(2379)),
    ("redis valkey keydb dragonfly", Role::Middleware, Some(6379)),
    ("memcached", Role::Middleware, Some(11211)),
    ("rabbitmq", Role::Middleware, Some(5672)),
    ("kafka redpanda", Role::Middleware, Some(9092)),
    ("elasticsearch opensearch", Role::Middleware, Some(9200)),
    ("mosquitto emqx", Role::Middleware, Some(1883)),
    (
        "db database clickhouse cockroach couchdb couchbase dynamodb influxdb neo4j oracle",
        Role::Database,
        None,
    ),
    (
        "activemq azurite chroma consul localstack meilisearch minio nats qdrant solr typesense weaviate zookeeper",
        Role::Middleware,
        None,
    ),
];
/// The space-separated names of well-known administration and monitoring tools.
const TOOLS: &str = "adminer akhq alertmanager backup cadvisor certbot commander dashboards dozzle exporter flower grafana jaeger \
    jaegertracing kafdrop kafka-ui kibana logstash loki mailcatcher maildev mailhog mailpit mc mongo-express opentelemetry pgadmin \
    pgadmin4 pgweb phpmyadmin portainer prometheus promtail redisinsight selenium swagger-ui watchtower zipkin";
/// Ports that do not serve the application in plain HTTP: SSH, mail, DNS, TLS, debuggers, live reload and gRPC.
const NON_HTTP_PORTS: [u64; 14] = [
    22, 25, 53, 443, 2345, 5005, 5678, 5858, 8443, 9229, 9230, 24678, 35729, 50051,
];

pub(super) struct Service<'a> {
    pub(super) name: &'a str,
    /// Its entry under `services`, as Compose prints it in JSON.
    pub(super) definition: &'a Value,
    pub(super) role: Role,
    /// The default port, if the service is one of the well-known servers.
    pub(super) usual_port: Option<u64>,
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Whether one of the space-separated `names` is a word of `text`.
fn has_word(text: &str, names: &str) -> bool {
    // With a hyphen around each word, `bitnami/redis` is `-bitnami-redis-`.
    let words = format!(
        "-{}-",
        text.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "-")
    );
    names.split(' ').any(|name| words.contains(&format!("-{name}-")))
}

impl<'a> Service<'a> {
    pub(super) fn new(name: &'a str, definition: &'a Value) -> Self {
        let mut service = Self {
            name,
            definition,
            role: Role::Application,
            usual_port: None,
        };

        // An image that is built here may be named after anything that it uses.
        let image = if definition["build"].is_null() {
            definition["image"].as_str().unwrap_or_default()
        } else {
            ""
        };
        let image = image.rsplit_once(':').map_or(image, |(repository, _)| repository);
        let command = definition["command"].to_string();
        // Flower, Celery's monitor, often runs from the application's own image.
        if has_word(image, TOOLS) || TOOLS.split(' ').any(|tool| tool == name) || has_word(&command, "flower")
        {
            service.role = Role::Tool;
            return service;
        }

        let ports = service.declared_ports();
        // A server is recognised by its image, by its only port, by the service's name, or for Redis Sentinel by its flag.
        let server = SERVERS.iter().find(|(names, _, port)| {
            let has_its_port = port.is_some_and(|port| ports.contains(&port));
            let has_other_ports = port.is_some() && !ports.is_empty() && !has_its_port;
            // An application's image may have the name of its database, as in `wiki-postgres`.
            let has_its_image =
                has_word(image, names) && !(has_other_ports && definition["depends_on"].is_object());
            let has_only_its_port = has_its_port && ports.len() == 1;
            let has_its_name = names.split(' ').any(|known| known == name);
            // `command` is JSON text, so the quote marks the end of the argument.
            let has_sentinel_flag = *names == "sentinel" && command.contains("--sentinel\"");
            has_its_image || has_only_its_port || has_its_name || has_sentinel_flag
        });
        if let Some(&(_, role, port)) = server {
            service.role = role;
            service.usual_port = port;
        }
        service
    }

    /// Whether the service is a database or middleware.
    pub(super) fn is_backing(&self) -> bool {
        self.role < Role::Application
    }

    /// Whether it publishes a port on the host.
    pub(super) fn is_published(&self) -> bool {
        self.definition["ports"].is_array()
    }

    /// Its published TCP ports or else its exposed ones, by their numbers inside the container.
    fn declared_ports(&self) -> BTreeSet<u64> {
        if self.is_published() {
            let ports = items(&self.definition["ports"]).filter(|port| port["protocol"] != "udp");
            ports.filter_map(|port| port["target"].as_u64()).collect()
        } else {
            items(&self.definition["expose"])
                .filter_map(|port| port.as_str()?.trim_end_matches("/tcp").parse().ok())
                .collect()
        }
    }

    /// The ports that may be the one to load.
    pub(super) fn candidate_ports(&self) -> Vec<u64> {
        let mut ports = self.declared_ports();
        let is_fastcgi = has_word(&self.definition.to_string(), "php fpm var-www");
        // PHP-FPM speaks FastCGI on port 9000, not HTTP.
        ports.retain(|port| !(NON_HTTP_PORTS.contains(port) || is_fastcgi && *port == 9000));

        if ports.contains(&80) {
            return vec![80];
        }
        let likely_port = self.usual_port.or(self.health_check().map(|(port, _)| port));
        match likely_port {
            Some(port) if ports.is_empty() || ports.contains(&port) => vec![port],
            _ => ports.into_iter().collect(),
        }
    }

    /// The port and the path that its health check requests.
    pub(super) fn health_check(&self) -> Option<(u64, String)> {
        let test = self.definition["healthcheck"]["test"].to_string();
        let (_, rest) = ["http://localhost", "http://127.0.0.1", "http://0.0.0.0"]
            .iter()
            .find_map(|start| test.split_once(start))?;
        // Cut at the end of the URL, which leaves something like `:8080/health`.
        let rest = rest
            .split(|c: char| !c.is_ascii_alphanumeric() && !":/-_.".contains(c))
            .next()?;

        let (port, path) = rest.split_once('/').unwrap_or((rest, ""));
        let port = port.strip_prefix(':').unwrap_or("80").parse().ok()?;
        Some((port, format!("/{path}")))
    }

    /// Whether this service lists `other` in `depends_on`, or mentions its host name in its environment or command.
    pub(super) fn uses(&self, other: &Self) -> bool {
        let own = self.definition;
        let settings = json!([own["environment"], own["command"]]).to_string();
        let is_mentioned = |host: &str| {
            let url_fragments = [
                format!("//{host}:"),
                format!("//{host}/"),
                format!("@{host}:"),
                format!("@{host}/"),
            ];
            // A bare `app` or `web` is as likely the name of a user or of a database.
            let mut words = settings.split(|c: char| !c.is_alphanumeric() && !"-_.".contains(c));
            url_fragments.iter().any(|fragment| settings.contains(fragment))
                || other.is_backing() && words.any(|word| word == host)
        };
        let mut hosts = other.definition["container_name"]
            .as_str()
            .into_iter()
            .chain([other.name]);
        self.name != other.name && (own["depends_on"][other.name].is_object() || hosts.any(is_mentioned))
    }

    /// Whether the two are nodes of one cluster.
    pub(super) fn is_peer_of(&self, other: &Self) -> bool {
        let has_same_image = ["image", "build"]
            .iter()
            .all(|key| self.definition[key] == other.definition[key]);
        let differs_only_by_number =
            self.name.trim_end_matches(char::is_numeric) == other.name.trim_end_matches(char::is_numeric);
        has_same_image
            && self.candidate_ports() == other.candidate_ports()
            && (self.is_backing() || differs_only_by_number)
    }
}
