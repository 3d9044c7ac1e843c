//! The network routes to a service's programs that Tally can proxy when a fault needs it.

use tally_request::Name;

use super::network::Network;
use crate::diagnose::{Diagnostics, one_of};
use crate::keys::Reader;
use crate::{Program, Service};

/// The name that stands for the load as the source of connections; no program can have it.
pub const LOAD: &str = "";
/// The default name of a service.
pub(crate) const SERVICE: &str = "service";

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
    pub fn ways(&self) -> Vec<(&str, &str)> {
        let mut ways = vec![(LOAD, self.asked())];
        let known = |port: &str| self.programs.iter().any(|other| other.name == port);
        for program in &self.programs {
            for port in ports(program).filter(|port| *port != program.name && known(port)) {
                if !ways.contains(&(&program.name, port)) {
                    ways.push((&program.name, port));
                }
            }
        }
        ways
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

/// Refuses a fault of the programs `hit` that would affect no connection.
pub(crate) fn check(
    network: &Network,
    reader: &Reader,
    service: &Service,
    hit: &[String],
    diagnostics: &mut Diagnostics,
) {
    let names = || service.programs.iter().map(|program| program.name.as_str());
    if let Some(from) = &network.from
        && names().all(|name| name != from)
    {
        diagnostics
            .at(
                &reader.place_of("from"),
                "F0507",
                format!("no program is named `{from}`"),
            )
            .label("refers to nothing")
            .help(one_of(from, names().collect::<Vec<_>>()));
        return;
    }
    let mut ways = service.ways().into_iter();
    if !ways.any(|(from, to)| network.may_hurt(from, to, hit)) {
        let to = hit.first().map_or(SERVICE, String::as_str);
        diagnostics
            .at(
                &reader.place_of("program"),
                "F0701",
                format!("no such connection to `{to}` passes through Tally"),
            )
            .label("nobody would feel it")
            .help(format!(
                "have the program that connects to it find it by `{{{{ port.{to} }}}}` in its command"
            ));
    }
}
