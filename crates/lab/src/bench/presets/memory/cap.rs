//! A cgroup that limits the memory of a node, together with the system's cache of its files.

use std::fs;
use std::path::PathBuf;

/// The system removes it only after its processes have ended.
pub struct Cgroup(PathBuf);

impl Cgroup {
    /// `None` unless this process may make one.
    pub fn new(bytes: u64) -> Option<Self> {
        let own = fs::read_to_string("/proc/self/cgroup").ok()?;
        // In version 2 a cgroup with processes can have no children with limits.
        let (parent, limit) = match own.lines().find_map(|line| line.split_once(":memory:")) {
            Some((_, path)) => (format!("/sys/fs/cgroup/memory{path}"), "memory.limit_in_bytes"),
            None => ("/sys/fs/cgroup".to_owned(), "memory.max"),
        };
        let dir = PathBuf::from(parent).join(format!("quorate-bench-{:x}", rand::random::<u64>()));
        fs::create_dir(&dir).ok()?;
        let made = Self(dir);
        let limit = Some(made.0.join(limit)).filter(|limit| limit.exists())?;
        fs::write(limit, bytes.to_string()).ok().map(|()| made)
    }

    /// The words before a command that let it run in this cgroup.
    pub fn wrapper(&self) -> Vec<String> {
        let script = r#"echo $$ > "$0/cgroup.procs" && exec "$@""#;
        ["sh", "-c", script, &self.0.to_string_lossy()].map(str::to_owned).into()
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}
