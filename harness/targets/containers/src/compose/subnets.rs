//! Removes the fixed subnets of a Compose file where possible, so that a trial can run beside the user's own stack.
//!
//! Docker gives a subnet to one network only, and the user's stack keeps its networks even while it is stopped. A
//! subnet stays if the configuration names an address in it; the trial is then refused if another network already has
//! that subnet.

use std::net::{IpAddr, Ipv6Addr};
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tally_trial::TrialError;

use super::file::ComposeFile;
use crate::command::{docker, inspect, output};
use crate::docker::PROJECT_LABEL;
use crate::error::EngineError;
use crate::json::{entries, items, text};
use crate::secrets::{content_of, small_file};

/// The keys of a service's fixed addresses on a network.
const ADDRESS_KEYS: [&str; 2] = ["ipv4_address", "ipv6_address"];

/// How many entries of a mounted directory are looked at.
const MAX_ENTRIES: usize = 256;
/// Only files with these extensions are read from a mounted directory, which leaves out data and logs.
const CONFIG_EXTENSIONS: [&str; 8] = ["conf", "cfg", "cnf", "ini", "properties", "toml", "yaml", "yml"];

/// A range of addresses. Those of IPv4 are mapped into IPv6.
#[derive(Clone, Copy, Debug)]
struct Subnet {
    first: u128,
    last: u128,
}

impl Subnet {
    /// From `ADDRESS/LENGTH`, or from one address.
    fn parse(text: &str) -> Option<Self> {
        let (address, length) = text.split_once('/').unwrap_or((text, ""));
        let (address, bits) = match address.parse::<IpAddr>().ok()? {
            IpAddr::V4(address) => (address.to_ipv6_mapped(), 32_u32),
            IpAddr::V6(address) => (address, 128),
        };
        // `0.0.0.0/0` says nothing about any subnet, so it counts as one address.
        let length = length
            .parse::<u32>()
            .ok()
            .filter(|length| (1..=bits).contains(length));
        let host_mask = (1_u128 << (bits - length.unwrap_or(bits))) - 1;
        Some(Self {
            first: address.to_bits() & !host_mask,
            last: address.to_bits() | host_mask,
        })
    }

    const fn overlaps(self, other: Self) -> bool {
        self.first <= other.last && other.first <= self.last
    }

    /// Whether it overlaps the address or subnet in a JSON string.
    fn overlaps_json(self, address: &Value) -> bool {
        Self::parse(text(address)).is_some_and(|address| self.overlaps(address))
    }

    /// The addresses and ranges in `text` that overlap this subnet.
    fn overlaps_in_text(self, text: &str) -> impl Iterator<Item = Self> {
        let ipv4 = text.split(|c: char| !c.is_ascii_digit() && !"./".contains(c));
        let ipv6 = text.split(|c: char| !c.is_ascii_hexdigit() && c != ':');
        ipv4.chain(ipv6)
            .filter_map(|word| Self::parse(word.trim_matches(['.', '/'])))
            .filter(move |other| self.overlaps(*other))
    }

    const fn is_ipv4(self) -> bool {
        Ipv6Addr::from_bits(self.first).to_ipv4_mapped().is_some()
    }
}

/// Docker's networks, if the file has a subnet that could be one of theirs.
pub(super) fn existing_networks(file: &ComposeFile) -> Result<Vec<Value>, EngineError> {
    if file
        .entries_of("networks")
        .all(|(_, network)| network["ipam"]["config"].is_null())
    {
        return Ok(Vec::new());
    }
    let ids = output(&mut docker(&["network", "ls", "--quiet"]))?;
    inspect("network", ids.lines())
}

/// Lets Docker choose each subnet, unless the services depend on the fixed one. Returns notices for the user.
///
/// `experiment` is serialized text that is searched for addresses, and `existing` are Docker's networks.
pub(super) fn release(
    file: &mut ComposeFile,
    experiment: &str,
    existing: &[Value],
) -> Result<Vec<String>, TrialError> {
    let mut fixed = Vec::new();
    for (key, network) in file.entries_of("networks") {
        // External, macvlan and ipvlan networks belong to the user's own network, so their subnets are left alone.
        if network["external"] != true && !matches!(text(&network["driver"]), "macvlan" | "ipvlan") {
            let cidrs = items(&network["ipam"]["config"]).map(|pool| text(&pool["subnet"]));
            for cidr in cidrs {
                if let Some(subnet) = Subnet::parse(cidr) {
                    fixed.push((key.clone(), cidr.to_owned(), subnet));
                }
            }
        }
    }
    if fixed.is_empty() {
        return Ok(Vec::new());
    }

    let mut settings = settings_without_addresses(file);
    settings.push(("the experiment".to_owned(), experiment.to_owned()));
    let mut notices = Vec::new();
    for (key, cidr, subnet) in fixed {
        check_renumbering(file, &key, existing, &settings)?;
        let holder = existing.iter().find(|network| {
            items(&network["IPAM"]["Config"]).any(|pool| subnet.overlaps_json(&pool["Subnet"]))
        });
        let has_fixed_address = file.entries_of("services").any(|(_, service)| {
            ADDRESS_KEYS
                .iter()
                .any(|address| subnet.overlaps_json(&service["networks"][&key][address]))
        });
        // A service's fixed address may be used where Tally does not look, as in an image, so changing it could break
        // a correct stack.
        let is_needed = has_fixed_address
            || settings
                .iter()
                .any(|(_, text)| subnet.overlaps_in_text(text).next().is_some());
        match holder.map(|network| text(&network["Name"])) {
            Some(holder) if is_needed => {
                return Err(TrialError::input(
                    format!("the network `{holder}` has the subnet {cidr} of `{key}`, and the file names addresses in it"),
                    "refer to the services by their names, and remove their fixed addresses; or take the subnet and its addresses \
                     from a variable, and set another one for Tally; or test your running stack itself with `project` in [target]",
                ));
            }
            Some(holder) => notices.push(format!(
                "`{key}` gets other addresses than in the file, because the network `{holder}` has the subnet {cidr}"
            )),
            // Docker before 27 picks no IPv6 subnet.
            None if is_needed || !subnet.is_ipv4() => {
                notices.push(format!("the trial has the subnet {cidr}, so your own stack cannot start until it ends"));
                continue;
            }
            None => {}
        }
        remove_subnet(&mut file.0, &key, subnet);
    }
    Ok(notices)
}

/// Refuses an incomplete change of subnet: the network `key` has another subnet than in the user's stack, but one of
/// the `settings` still names an address in the user's subnet.
fn check_renumbering(
    file: &ComposeFile,
    key: &str,
    existing: &[Value],
    settings: &[(String, String)],
) -> Result<(), TrialError> {
    let is_users_network = |network: &&Value| {
        let labels = &network["Labels"];
        labels[PROJECT_LABEL] == file.0["name"] && labels["com.docker.compose.network"] == key
    };
    for pool in existing
        .iter()
        .filter(is_users_network)
        .flat_map(|network| items(&network["IPAM"]["Config"]))
    {
        let cidr = text(&pool["Subnet"]);
        let Some(user_subnet) = Subnet::parse(cidr) else {
            continue;
        };
        if items(&file.0["networks"][key]["ipam"]["config"])
            .any(|trial_pool| user_subnet.overlaps_json(&trial_pool["subnet"]))
        {
            continue;
        }
        let names_single_address = |text: &str| {
            user_subnet
                .overlaps_in_text(text)
                .any(|found| found.first == found.last)
        };
        if let Some((place, _)) = settings.iter().find(|(_, text)| names_single_address(text)) {
            return Err(TrialError::input(
                format!(
                    "{place} has an address in {cidr}, which is the subnet of your own stack and not of the trial"
                ),
                "refer to the service by its name there, or test your running stack itself with `project` in [target]",
            ));
        }
    }
    Ok(())
}

/// The configuration of the services, as pairs of a location (for messages) and a text: their definitions without `networks`,
/// `configs`, and the small files that they mount.
fn settings_without_addresses(file: &ComposeFile) -> Vec<(String, String)> {
    let mut settings = Vec::new();
    for (name, service) in file.entries_of("services") {
        let keys = entries(service).filter(|(key, _)| *key != "networks");
        settings.extend(keys.map(|(key, value)| (format!("`{key}` of `{name}`"), value.to_string())));
        let mounts = items(&service["volumes"]).filter(|mount| mount["type"] == "bind");
        for path in mounts.flat_map(|mount| configuration_files(Path::new(text(&mount["source"])))) {
            settings.extend(small_file(&path).map(|content| (path.display().to_string(), content)));
        }
    }
    for (name, config) in file.entries_of("configs") {
        settings.extend(content_of(config).map(|content| (format!("`{name}` of `configs`"), content)));
    }
    settings
}

/// A mounted file itself, or the configuration files directly in a mounted directory.
fn configuration_files(source: &Path) -> Vec<PathBuf> {
    let Ok(entries) = source.read_dir() else {
        return vec![source.to_owned()];
    };
    let paths = entries.flatten().take(MAX_ENTRIES).map(|entry| entry.path());
    paths
        .filter(|path| {
            CONFIG_EXTENSIONS.iter().any(|known| {
                path.extension()
                    .is_some_and(|found| found.eq_ignore_ascii_case(known))
            })
        })
        .collect()
}

fn remove_subnet(file: &mut Value, key: &str, subnet: Subnet) {
    let pools = &mut file["networks"][key]["ipam"]["config"];
    let others: Vec<_> = items(pools)
        .filter(|pool| !subnet.overlaps_json(&pool["subnet"]))
        .collect();
    *pools = json!(others);
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The subnets and the fixed address that the trial gets beside a network with the subnet `taken`.
    fn kept(address: Option<&str>, peer: &str, taken: &str) -> Result<(usize, bool), String> {
        let member = address.map(|address| json!({ "ipv4_address": address }));
        let mut file = ComposeFile(json!({
            "services": { "app": { "networks": { "back": member }, "environment": { "PEER": peer } } },
            "networks": { "back": { "ipam": { "config": [{ "subnet": "192.0.2.0/25" }] } } },
        }));
        let existing = [json!({ "Name": "shop_back", "IPAM": { "Config": [{ "Subnet": taken }] } })];
        release(&mut file, "", &existing).map_err(|error| error.to_string())?;
        Ok((
            items(&file.0["networks"]["back"]["ipam"]["config"]).count(),
            file.0["services"]["app"]["networks"]["back"]["ipv4_address"].is_string(),
        ))
    }

    #[test]
    fn a_trial_gets_a_fixed_subnet_only_if_it_may_need_it_and_nobody_has_it() {
        let (free, taken, address) = ("192.0.2.128/25", "192.0.2.0/24", Some("192.0.2.5"));
        assert_eq!(kept(None, "db", free), Ok((0, false)));
        assert_eq!(kept(address, "db", free), Ok((1, true)));
        assert_eq!(kept(None, "192.0.2.1", free), Ok((1, false)));
        assert_eq!(kept(None, "0.0.0.0/0", taken), Ok((0, false)));
        for (address, peer) in [
            (address, "db"),
            (None, "redis://192.0.2.5:6379/0"),
            (None, "192.0.0.0/16"),
        ] {
            assert!(
                kept(address, peer, taken)
                    .unwrap_err()
                    .contains("`shop_back` has the subnet")
            );
        }
    }
}
