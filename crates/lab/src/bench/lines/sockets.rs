//! Reads from `/proc` which process holds which end of a TCP connection.

use std::collections::BTreeMap;
use std::{fs, io};

/// The local and the remote port of a socket. All servers have the same IP address, so these identify it.
type Ports = (u16, u16);

/// The site of each TCP socket that one of these processes holds. `pids` has the processes by their sites.
pub fn sites(pids: &BTreeMap<usize, u32>) -> io::Result<BTreeMap<Ports, usize>> {
    let mut by_inode = BTreeMap::new();
    for (&site, &pid) in pids {
        by_inode.extend(inodes(pid).map(|inode| (inode, site)));
    }
    let table = fs::read_to_string("/proc/net/tcp")?;
    let sockets = table.lines().filter_map(socket);
    Ok(sockets.filter_map(|(ports, inode)| Some((ports, *by_inode.get(&inode)?))).collect())
}

/// The inodes of a process's sockets. A process that has ended has none.
fn inodes(pid: u32) -> impl Iterator<Item = u64> {
    fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().filter_map(|descriptor| {
        let target = fs::read_link(descriptor.ok()?.path()).ok()?;
        target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
    })
}

/// The ports and the inode in a row of `/proc/net/tcp`; `None` for its heading.
fn socket(row: &str) -> Option<(Ports, u64)> {
    let column = |number: usize| row.split_whitespace().nth(number);
    let port = |number: usize| u16::from_str_radix(column(number)?.split_once(':')?.1, 16).ok();
    Some(((port(1)?, port(2)?), column(9)?.parse().ok()?))
}
