//! Reads what a container or a pod uses from its cgroup, in version 1 or 2 (`Documentation/admin-guide/cgroup-v2.rst`, and
//! `cgroup-v1/` beside it).

use std::path::{Path, PathBuf};

use tally_history::ContainerLimits;

const ROOT: &str = "/sys/fs/cgroup";
/// Version 1 writes a number near 2^63 for "no limit".
const NO_MEMORY_LIMIT: u64 = 1 << 62;

/// The directories of one cgroup. In version 2 they are the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cgroup {
    cpu: PathBuf,
    cpuacct: PathBuf,
    memory: PathBuf,
}

/// A cgroup at one moment, with those below it.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Reading {
    /// Nanoseconds of CPU time.
    pub(crate) cpu: u64,
    /// The bytes that its processes have allocated or mapped, without the page cache.
    pub(crate) rss: u64,
    pub(crate) limits: ContainerLimits,
    pub(crate) processes: Vec<u32>,
}

impl Cgroup {
    /// The cgroup of the container or pod `id`, given the text of `/proc/PID/cgroup` for one of its processes.
    pub(crate) fn of(id: &str, memberships: &str) -> Option<Self> {
        Self::below(Path::new(ROOT), id, memberships)
    }

    fn below(root: &Path, id: &str, memberships: &str) -> Option<Self> {
        let directory = |controller: &str| {
            let mut lines = memberships
                .lines()
                .filter_map(|line| line.split_once(':')?.1.split_once(':'));
            let of_version_1 = lines
                .clone()
                .find(|(names, _)| names.split(',').any(|name| name == controller));
            let (hierarchy, path) = of_version_1.or_else(|| lines.find(|(names, _)| names.is_empty()))?;
            // The process may be in a cgroup below the one that bears the id. systemd writes a pod's dashes as underscores.
            let at = path.find(id).or_else(|| path.find(&id.replace('-', "_")))?;
            let end = path[at..].find('/').map_or(path.len(), |length| at + length);
            Some(root.join(hierarchy).join(path[..end].trim_start_matches('/')))
        };
        Some(Self {
            cpu: directory("cpu")?,
            cpuacct: directory("cpuacct")?,
            memory: directory("memory")?,
        })
    }

    /// None if it is gone.
    pub(crate) fn read(&self) -> Option<Reading> {
        let cpu = number(&self.cpuacct, "cpuacct.usage");
        let cpu = cpu.or_else(|| Some(field(&text(&self.cpu, "cpu.stat"), "usage_usec")? * 1_000))?;
        let memory = text(&self.memory, "memory.stat");
        let sizes = ["total_rss", "total_mapped_file", "anon", "file_mapped"];
        let mut reading = Reading {
            cpu,
            rss: sizes.iter().filter_map(|name| field(&memory, name)).sum(),
            ..Reading::default()
        };

        // A pod's containers are one level down. Each has a quota, and the one that meets it most often counts.
        let limits = &mut reading.limits;
        for directory in with_children(&self.cpu) {
            let processes = text(&directory, "cgroup.procs");
            reading
                .processes
                .extend(processes.lines().filter_map(|id| id.parse::<u32>().ok()));
            let stat = text(&directory, "cpu.stat");
            let counts = ["nr_throttled", "nr_periods"].map(|name| field(&stat, name).unwrap_or(0));
            [limits.throttled_periods, limits.periods] =
                counts.max([limits.throttled_periods, limits.periods]);
        }
        for directory in with_children(&self.memory) {
            let reclaims = number(&directory, "memory.failcnt");
            let reclaims = reclaims.or_else(|| field(&text(&directory, "memory.events"), "max"));
            limits.memory_reclaims = limits.memory_reclaims.max(reclaims.unwrap_or(0));
        }
        let limit =
            number(&self.memory, "memory.limit_in_bytes").or_else(|| number(&self.memory, "memory.max"));
        limits.memory = limit.filter(|bytes| *bytes < NO_MEMORY_LIMIT).unwrap_or(0);
        Some(reading)
    }
}

fn with_children(directory: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let children = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    children.map(|entry| entry.path()).chain([directory.to_owned()])
}

/// Empty if this version of cgroups has no such file.
fn text(directory: &Path, file: &str) -> String {
    std::fs::read_to_string(directory.join(file)).unwrap_or_default()
}

fn number(directory: &Path, file: &str) -> Option<u64> {
    text(directory, file).trim().parse().ok()
}

/// The value in the line `NAME VALUE`.
fn field(text: &str, name: &str) -> Option<u64> {
    text.lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(memberships: &str, files: &[(&str, &str)]) -> Option<Reading> {
        let root = tempfile::tempdir().unwrap();
        for (path, content) in files {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, content).unwrap();
        }
        Cgroup::below(root.path(), "a-b", memberships)?.read()
    }

    #[test]
    fn both_versions_give_the_same_reading() {
        let expected = Reading {
            cpu: 7_000,
            rss: 30,
            limits: ContainerLimits {
                periods: 10,
                throttled_periods: 9,
                memory: 32,
                memory_reclaims: 3,
            },
            processes: vec![41, 42],
        };
        let first = [
            ("cpu,cpuacct/k/poda-b/cpuacct.usage", "7000\n"),
            ("cpu,cpuacct/k/poda-b/cpu.stat", "nr_periods 12\nnr_throttled 0\n"),
            (
                "cpu,cpuacct/k/poda-b/c/cpu.stat",
                "nr_periods 10\nnr_throttled 9\n",
            ),
            ("cpu,cpuacct/k/poda-b/c/cgroup.procs", "41\n42\n"),
            (
                "memory/k/poda-b/memory.stat",
                "rss 1\ntotal_rss_huge 5\ntotal_rss 20\ntotal_mapped_file 10\n",
            ),
            ("memory/k/poda-b/memory.limit_in_bytes", "32\n"),
            ("memory/k/poda-b/c/memory.failcnt", "3\n"),
        ];
        let memberships = "4:memory:/k/poda-b/c\n3:cpuset:/\n2:cpu,cpuacct:/k/poda-b/c\n0::/\n";
        assert_eq!(read(memberships, &first).as_ref(), Some(&expected));
        assert_eq!(read(memberships, &[]), None);

        let second = [
            (
                "k/poda_b.slice/cpu.stat",
                "usage_usec 7\nnr_periods 12\nnr_throttled 0\n",
            ),
            (
                "k/poda_b.slice/c/cpu.stat",
                "usage_usec 6\nnr_periods 10\nnr_throttled 9\n",
            ),
            ("k/poda_b.slice/c/cgroup.procs", "41\n42\n"),
            (
                "k/poda_b.slice/memory.stat",
                "anon 20\nanon_thp 5\nfile 90\nfile_mapped 10\n",
            ),
            ("k/poda_b.slice/memory.max", "32\n"),
            ("k/poda_b.slice/memory.events", "high 0\nmax 3\n"),
        ];
        assert_eq!(read("0::/k/poda_b.slice/c\n", &second), Some(expected));
    }
}
