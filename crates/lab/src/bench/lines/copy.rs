//! Plain copies over lines, of a file or of one byte, against which the benchmarks measure the nodes.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use quorate_crypto::hash::sha256;
use quorate_ledger::governance::detached::PIECE;
use rand::Rng as _;

use super::Lines;

/// So many pieces are on their way, because the buffer of a line has no limit. Linux gives a TCP
/// connection at most 4 MiB by default, so a copy over a real line is no faster.
const WINDOW: u64 = 16;

/// Makes a file of so many pieces of 1 MiB.
pub fn random_file(path: &Path, pieces: u64) -> io::Result<()> {
    let (mut file, mut piece) = (File::create(path)?, vec![0; PIECE]);
    for _ in 0..pieces {
        rand::rng().fill_bytes(&mut piece);
        file.write_all(&piece)?;
    }
    file.sync_all()
}

fn send(file: &Path, port: u16, pieces: u64) -> io::Result<()> {
    let (mut file, mut line) =
        (File::open(file)?, TcpStream::connect((Ipv4Addr::LOCALHOST, port))?);
    let mut piece = vec![0; PIECE];
    for number in 0..pieces {
        if number >= WINDOW {
            line.read_exact(&mut [0])?;
        }
        file.read_exact(&mut piece)?;
        line.write_all(&piece)?;
    }
    line.read_exact(&mut vec![0; pieces.min(WINDOW) as usize])
}

fn receive(listener: &TcpListener, dir: &Path, pieces: u64) -> io::Result<()> {
    let (mut line, mut file) = (listener.accept()?.0, tempfile::tempfile_in(dir)?);
    line.set_nodelay(true)?;
    let mut piece = vec![0; PIECE];
    for left in (0..pieces).rev() {
        line.read_exact(&mut piece)?;
        std::hint::black_box(sha256(&piece));
        file.write_all(&piece)?;
        if left == 0 {
            file.sync_all()?;
        }
        line.write_all(&[0])?;
    }
    Ok(())
}

/// The seconds until a receiver behind a line has hashed and synced a file of whole pieces.
pub fn seconds(lines: &Lines, file: &Path) -> io::Result<f64> {
    let (pieces, dir) = (file.metadata()?.len() / PIECE as u64, file.parent().unwrap_or(file));
    let began = Instant::now();
    std::thread::scope(|scope| {
        let (listener, port) = listen(lines)?;
        scope.spawn(move || receive(&listener, dir, pieces));
        send(file, port, pieces)?;
        Ok(began.elapsed().as_secs_f64())
    })
}

/// The mean time that one byte takes over a line, with all that the proxy and this machine add.
pub fn delay(lines: &Lines) -> io::Result<Duration> {
    const SAMPLES: u32 = 25;
    let (listener, port) = listen(lines)?;
    let mut near = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    near.set_nodelay(true)?;
    let mut far = listener.accept()?.0;
    let mut cross = || near.write_all(&[0]).and_then(|()| far.read_exact(&mut [0]));
    // The first byte also waits while the entrance looks for the dialer.
    cross()?;
    let began = Instant::now();
    (0..SAMPLES).try_for_each(|_| cross())?;
    Ok(began.elapsed() / SAMPLES)
}

/// A listener at a new site, and the port of that site's entrance.
fn listen(lines: &Lines) -> io::Result<(TcpListener, u16)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let entrance = lines.add_site()?;
    let port = entrance.port;
    lines.open(entrance, listener.local_addr()?.port())?;
    Ok((listener, port))
}
