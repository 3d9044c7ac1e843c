//! The keys of `[target]` that choose a protocol outside the HTTP family, and its login.
//!
//! A driver is a user's program that Tally hands requests to, for a protocol that Tally does not speak itself.

use serde::{Deserialize, Serialize};
use tally_request::{Name, Scope, Syntax, Template, is_plain_text};

use super::database_url::{self, DatabaseUrl};
use super::program::{ProcessKeys, unknown_name};
use super::{CommandLine, Connection, Program, Service, Url};
use crate::diagnose::Diagnostics;
use crate::keys;
use crate::keys::{Kind, Reader};
use crate::scheme::Scheme;

/// The environment variable that gives the host of a driver its port.
pub const DRIVER_PORT_VARIABLE: &str = "TALLY_DRIVER_PORT";

/// How Tally talks to a service. The default is HTTP or gRPC.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Client {
    /// The protocol; none for HTTP and gRPC.
    pub protocol: Option<String>,
    /// The syntax of its requests.
    pub syntax: Option<Syntax>,
    /// Whether that protocol runs over TLS.
    pub is_secure: bool,
    /// How TLS differs from the default, in which it is required and the server's name is verified.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls_mode: Option<TlsMode>,
    /// `username`, `password`, `database` and PostgreSQL's startup parameters, as far as they are given.
    pub login: Vec<(String, Template)>,
    /// `url` as written, if it has a password or variables. Their values are looked up when they are needed, and never stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub written_url: Option<String>,
    /// The driver, if it connects to a separate service. A driver that embeds the service is in [`Service::programs`].
    pub driver: Option<Program>,
    /// The role of the node that gets all requests.
    pub follow: Option<String>,
    /// Whether clients are spread over all nodes that claim that role.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follow_deposed: bool,
}

/// The values of libpq's `sslmode` that demand less than a verified server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TlsMode {
    /// TLS if the server offers it. Its certificate is verified only against `ca`, and for any name.
    Prefer,
    /// The certificate must be from a trusted authority, and may be for any name.
    VerifyCa,
}

impl Service {
    /// The names of the nodes among which requests are routed; empty unless the load goes to a cluster.
    pub fn routed_nodes(&self) -> Vec<String> {
        let nodes = self
            .targets()
            .into_iter()
            .filter(|node| node.cluster.is_some() && self.is_reached_directly(node));
        nodes.map(|node| node.name.clone()).collect()
    }

    /// Whether the requests go to a driver.
    pub fn has_driver(&self) -> bool {
        self.client.protocol.as_deref() == Some(Scheme::DRIVER)
    }

    /// How long after `timeout` a completion of `model` is still awaited. A driver is not told of a timeout, so the element of a
    /// late dequeue would otherwise never be seen or acknowledged.
    pub fn late_grace(&self, model: &crate::ModelSpec, drain: std::time::Duration) -> std::time::Duration {
        if model.consumes() && self.has_driver() && self.connection.attempts == 1 {
            drain
        } else {
            std::time::Duration::ZERO
        }
    }

    /// Reports `key` of `table` unless the load goes to a cluster.
    pub(super) fn only_with_cluster(&self, table: &Reader, key: &str, diagnostics: &mut Diagnostics) {
        if self.routed_nodes().is_empty() {
            table.no_effect(
                &[key],
                "without a cluster",
                "let `program` in [target] name a program with `count`, list several URLs, or remove it",
                diagnostics,
            );
        }
    }

    /// Checks that `follow` is used with a cluster, and names a role that its nodes declare.
    pub(super) fn check_follow(&self, target: &Reader, diagnostics: &mut Diagnostics) {
        self.only_with_cluster(target, "follow", diagnostics);
        target.refuse_without(&["follow_deposed"], "follow", diagnostics);
        let targets = self.targets();
        let (Some(role), Some(node)) = (&self.client.follow, targets.first()) else {
            return;
        };
        let roles: Vec<&str> = node.roles.iter().map(|(name, _)| name.as_str()).collect();
        if !roles.contains(&role.as_str()) {
            unknown_name(target, "follow", ("role", role), &roles, diagnostics);
        }
    }
}

impl Client {
    /// The password in `url`, if it has one.
    pub fn url_password(&self, scope: &Scope) -> Option<String> {
        database_url::password(self.written_url.as_deref()?, scope)
    }

    /// Takes the TLS mode from the URL. A URL with a password or variables is also kept as written, to be expanded when
    /// needed.
    fn apply_url(&mut self, url: &DatabaseUrl, target: &Reader) {
        let mode = url.get("sslmode").filter(|mode| *mode != "disable");
        self.is_secure |= mode.is_some();
        self.tls_mode = match mode {
            Some("allow" | "prefer") => Some(TlsMode::Prefer),
            Some("verify-ca") => Some(TlsMode::VerifyCa),
            _ => None,
        };
        let written = target
            .node("url")
            .and_then(|url| database_url::first_url(url).text());
        self.written_url = written
            .filter(|text| !is_plain_text(text) || url.get("password").is_some())
            .map(str::to_owned);
    }

    pub(super) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl Connection {
    /// Adds the files that the URL of `target` names, unless its keys name others.
    pub(super) fn with_files_of_url(mut self, target: &Reader) -> Self {
        if let Some(Ok(url)) = DatabaseUrl::of(target) {
            // In libpq, `system` means the system's authorities, which are Tally's default.
            let authorities = url.get("sslrootcert").filter(|file| *file != "system");
            self.authorities = self.authorities.or(authorities.map(Into::into));
            // Without `sslkey`, the key is expected in the certificate's file.
            let identity = url
                .get("sslcert")
                .map(|file| (file.into(), url.get("sslkey").unwrap_or(file).into()));
            self.identity = self.identity.or(identity);
        }
        self
    }
}

keys! {
    pub(crate) struct ClientKeys in "[target]" {
        /// The protocol of the requests: `http`, `grpc`, `redis` or `postgres`.
        /// Default: that of `url`, otherwise `http`.
        protocol: Option<String>;
        /// redis, postgres: the user to log in as. Default: that of `url`, otherwise `default` or `postgres`.
        username: Option<Template>;
        /// redis, postgres: the password: `{{ env.PGPASSWORD }}`. Default: that of `url`.
        password: Option<Template>;
        /// redis, postgres: the number or name of the database. Default: the path of `url`, otherwise the server's default.
        database: Option<Template>;
        /// A [driver](../guides/drivers.md) for any other protocol: `["python3", "driver.py"]`. If the file names no other
        /// service, the driver is the service.
        driver: Option<CommandLine>;
        /// A role of the target's cluster: all requests go to the node that has it. Default: each client stays with a node that is
        /// [drawn from the seed](../guides/clusters.md#where-the-load-goes).
        follow: Option<String> = Kind::Name;
        /// With `follow`: some clients stay with a deposed holder until it gives up the role.
        follow_deposed: bool, default false;
    }
}

impl ClientKeys {
    /// The driver's command, if it is the service, as with an embedded database.
    pub(super) fn embedded_driver(&self, file: &Reader, target: &Reader) -> Option<&CommandLine> {
        let has_server = file.has("program")
            || ["url", "command", "container", "compose", "workload"]
                .iter()
                .any(|key| target.has(key));
        if has_server { None } else { self.driver.as_ref() }
    }

    /// Builds the client's settings, and reports keys that do not apply to the protocol. `username` and `database` take
    /// precedence over the same parts of the URL.
    pub(super) fn to_client(
        &self,
        process: &ProcessKeys,
        file: &Reader,
        target: &Reader,
        url: Option<&Url>,
        diagnostics: &mut Diagnostics,
    ) -> Client {
        let url_scheme = url.and_then(|url| url.scheme.as_deref());
        let is_secure = match (file.scheme, url_scheme) {
            (Some(scheme), Some(name)) => scheme.secure_names.contains(&name),
            _ => false,
        };
        let mut client = Client {
            syntax: file.scheme.map(|scheme| scheme.syntax),
            protocol: file.scheme.map(|scheme| scheme.names[0].to_owned()),
            is_secure,
            follow: self.follow.clone(),
            follow_deposed: self.follow_deposed,
            ..Client::default()
        };

        self.check_protocol(file.scheme, target, url, diagnostics);
        let is_http_or_grpc = file.scheme.is_none();
        if is_http_or_grpc || target.has("driver") {
            target.refuse(
                &["username", "password", "database"],
                "it does not apply to HTTP or a driver: remove it",
                diagnostics,
            );
            if let Some(driver) = &self.driver
                && self.embedded_driver(file, target).is_none()
            {
                client.driver = Some(Program {
                    command: driver.0.clone(),
                    environment: process.environment.clone(),
                    folder: process.working_dir.clone(),
                    ..Program::default()
                });
            }
            return client;
        }

        // An invalid URL was already reported when its key was read.
        let parts = DatabaseUrl::of(target).and_then(Result::ok);
        if let Some(parts) = &parts {
            client.apply_url(parts, target);
        }
        let has_invalid_url = target.has("url") && url.is_none();
        if !client.is_secure && !has_invalid_url {
            target.no_effect(
                &["ca", "cert", "insecure"],
                "without TLS",
                "use a `url` with `rediss://` or `?sslmode=require`",
                diagnostics,
            );
        }

        let url_part = |name: &str| Some(Template::literal(parts.as_ref()?.get(name)?));
        for (key, value) in [
            ("username", self.username.clone().or_else(|| url_part("user"))),
            ("password", self.password.clone()),
            ("database", self.database.clone().or_else(|| url_part("dbname"))),
            ("application_name", url_part("application_name")),
            ("options", url_part("options")),
        ] {
            let Some(value) = value else { continue };
            if value.names().any(|name| !matches!(name, Name::Environment(_))) {
                target
                    .invalid(
                        key,
                        "F0460",
                        format!("`{key}` is the same for all requests"),
                        diagnostics,
                    )
                    .label("here")
                    .help("its only placeholder is `{{ env.VARIABLE }}`");
            }
            client.login.push((key.to_owned(), value));
        }
        client
    }

    /// Reports keys that contradict the protocol.
    fn check_protocol(
        &self,
        scheme: Option<Scheme>,
        target: &Reader,
        url: Option<&Url>,
        diagnostics: &mut Diagnostics,
    ) {
        let is_http_family = |name: &str| {
            matches!(name, "http" | "grpc")
                || matches!(name, "https" | "grpcs") && url.is_some_and(|url| url.secure)
        };
        // Neither the file nor its URL has a scheme if the protocol is HTTP or gRPC.
        let is_http_url = url.is_some_and(|url| url.scheme.is_none());
        let is_valid_protocol = |name: &str| match scheme {
            Some(scheme) => scheme.names.contains(&name) && !is_http_url,
            None => is_http_family(name),
        };

        if target.has("driver") {
            target.no_effect(
                &["protocol", "ca", "cert", "insecure"],
                "with `driver`",
                "the driver makes the connections: remove it",
                diagnostics,
            );
        } else if self
            .protocol
            .as_deref()
            .is_some_and(|name| !is_valid_protocol(name))
        {
            let message = if url.is_some() {
                "`url` has another protocol"
            } else {
                "unknown protocol"
            };
            target
                .invalid("protocol", "F0210", message, diagnostics)
                .label("here")
                .help("write `http`, `grpc`, `redis` or `postgres`, either here or as the scheme of `url`; other protocols need a `driver`");
        }
        if scheme.is_some() {
            target.refuse(
                &["headers", "http", "redirects"],
                "it only applies to HTTP: remove it",
                diagnostics,
            );
        }
    }
}
