//! Finds out how much memory the process may use.

use std::fmt;
use std::path::Path;

/// What sets a [`Limit`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Origin {
    Setting,
    Cgroup,
    Machine,
}

/// How much memory the process may use.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limit {
    /// In bytes.
    pub bytes: u64,
    origin: Origin,
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mib = self.bytes >> 20;
        match self.origin {
            Origin::Setting => write!(f, "the {mib} MiB of `memory.limit`"),
            Origin::Cgroup => write!(f, "the {mib} MiB of the node's cgroup"),
            Origin::Machine => write!(f, "the {mib} MiB of this machine"),
        }
    }
}

impl Limit {
    /// The setting, or else the least of what the machine and the cgroups give. `None` if the system does not say.
    pub(super) fn find(setting: Option<u64>) -> Option<Self> {
        let set = setting.map(|bytes| Self { bytes, origin: Origin::Setting });
        set.or_else(|| Self::below(Path::new("/")))
    }

    fn below(root: &Path) -> Option<Self> {
        let machine = size_in(&root.join("proc/meminfo"), "MemTotal:");
        let found = [(machine, Origin::Machine), (of_cgroups(root), Origin::Cgroup)];
        let limits = found.map(|(bytes, origin)| Some(Self { bytes: bytes?, origin }));
        limits.into_iter().flatten().min_by_key(|limit| limit.bytes)
    }
}

/// The least limit of the process's cgroup and of those above it. A container often has its own cgroup at the top,
/// and lacks the directories below.
fn of_cgroups(root: &Path) -> Option<u64> {
    let memberships = std::fs::read_to_string(root.join("proc/self/cgroup")).ok()?;
    let limits = memberships.lines().filter_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let (mount, files): (_, &[&str]) = match controllers {
            // Above `memory.high` the kernel slows a process without swap to a crawl.
            "" => ("sys/fs/cgroup", &["memory.max", "memory.high"]),
            "memory" => ("sys/fs/cgroup/memory", &["memory.limit_in_bytes"]),
            _ => return None,
        };
        let cgroups = Path::new(path.trim_start_matches('/')).ancestors();
        let files = cgroups.flat_map(|it| files.iter().map(move |file| it.join(file)));
        let texts = files.flat_map(|file| std::fs::read_to_string(root.join(mount).join(file)));
        // Without a limit a file says `max`.
        texts.flat_map(|text| text.trim().parse::<u64>()).min()
    });
    limits.min()
}

/// A size in a file such as `/proc/meminfo`, in bytes.
pub(super) fn size_in(file: &Path, field: &str) -> Option<u64> {
    let text = std::fs::read_to_string(file).ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix(field))?;
    line.strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(cgroups: &str, files: &[(&str, &str)]) -> String {
        let root = tempfile::tempdir().expect("a directory");
        let of_cgroups = files.iter().map(|(file, text)| (format!("sys/fs/cgroup/{file}"), *text));
        let of_proc = [("meminfo", "MemTotal:  2097152 kB\n"), ("self/cgroup", cgroups)];
        for (file, text) in of_cgroups.chain(of_proc.map(|(it, text)| (format!("proc/{it}"), text)))
        {
            let path = root.path().join(file);
            std::fs::create_dir_all(path.parent().expect("it has one")).expect("made");
            std::fs::write(path, text).expect("written");
        }
        Limit::below(root.path()).expect("a limit").to_string()
    }

    #[test]
    fn the_least_limit_on_the_way_to_the_top_counts() {
        let (machine, cgroup) =
            ("the 2048 MiB of this machine", "the 512 MiB of the node's cgroup");
        let (small, large) = ("536870912\n", "1073741824\n");
        let service = "0::/system.slice/q.service\n";
        let own = "system.slice/q.service/memory.max";
        assert_eq!(found(service, &[(own, "max\n")]), machine);
        assert_eq!(found(service, &[(own, small)]), cgroup);
        assert_eq!(found(service, &[(own, large), ("system.slice/memory.high", small)]), cgroup);
        assert_eq!(found(service, &[("other.slice/memory.max", small)]), machine);
        assert_eq!(found("0::/\n", &[("memory.max", small)]), cgroup);

        let (container, top) =
            ("5:cpu:/x\n4:memory:/docker/a:b\n0::/\n", "memory/memory.limit_in_bytes");
        assert_eq!(found(container, &[(top, small)]), cgroup);
        assert_eq!(found(container, &[(top, "9223372036854771712\n")]), machine);
    }
}
