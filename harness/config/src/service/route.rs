//! The network routes to a service's programs that Tally can proxy when a fault needs it.

use tally_request::Name;

use super::{Program, Service};

/// The name that stands for the load as the source of connections; no program can have it.
pub const LOAD: &str = "";
/// The default name of a service.
const SERVICE: &str = "service";

impl Service {
    /// The name of the program that receives the load.
    pub fn asked(&self) -> &str {
        match self.programs.last() {
            Some(last) if self.url.is_none() => &last.name,
            _ => SERVICE,
        }
    }

    /// Every route that Tally can proxy, as (client, server): that of the load, and those of programs that reach another by `{{
    /// port.NAME }}`.
    pub fn routes(&self) -> Vec<(&str, &str)> {
        let mut routes = vec![(LOAD, self.asked())];
        let known = |port: &str| self.programs.iter().any(|other| other.name == port);
        for program in &self.programs {
            for port in ports(program).filter(|port| *port != program.name && known(port)) {
                if !routes.contains(&(&program.name, port)) {
                    routes.push((&program.name, port));
                }
            }
        }
        routes
    }
}

/// The names of the ports in a program's command and environment.
fn ports(program: &Program) -> impl Iterator<Item = &str> {
    let names = program.words().flat_map(tally_request::Template::names);
    names.filter_map(|name| match name {
        Name::Port(Some(port)) => Some(port.as_str()),
        _ => None,
    })
}
