//! The times that lines compute, and the sites that they find for real connections.

use std::time::Duration;

use super::{Line, State};

#[test]
fn bytes_wait_only_for_their_own_direction_and_the_detours_of_its_ends() {
    let mut state = State::new(Line::steady(8, 40));
    state.detours = vec![Duration::ZERO, Duration::ZERO, Duration::from_millis(100)];
    let now = state.began;
    let mut ms = |from, to| (state.send([Some(from), Some(to)], 5000, now) - now).as_millis();
    assert_eq!([ms(0, 1), ms(0, 1), ms(1, 0)], [25, 30, 25]);
    assert_eq!([ms(0, 2), ms(2, 1)], [125, 125]);
}

#[test]
fn a_delay_varies_over_its_whole_range() {
    let line = Line { mbit: None, trip_ms: 80, jitter_ms: 20 };
    let delays = (0..1000).map(|second| line.delay(Duration::from_secs(second)).as_millis());
    assert_eq!(delays.clone().min(), Some(40));
    assert!(matches!(delays.max(), Some(59 | 60)));
}

#[test]
#[cfg(target_os = "linux")]
fn the_lines_know_the_dialer_and_notice_a_connection_beside_them() -> std::io::Result<()> {
    use std::io::{Read as _, Write as _};
    use std::net::{TcpListener, TcpStream};
    use std::os::fd::OwnedFd;
    use std::process::Command;

    let lines = super::Lines::new(Line::steady(8, 0))?;
    let server = TcpListener::bind("127.0.0.1:0")?;
    lines.place(lines.add_site()?.site, std::process::id());
    let entrance = lines.add_site()?;
    let mut dialed = TcpStream::connect(("127.0.0.1", entrance.port))?;
    lines.open(entrance, server.local_addr()?.port())?;
    dialed.write_all(b"x")?;
    server.accept()?.0.read_exact(&mut [0])?;
    assert!(lines.shared.lock().free.contains_key(&[Some(0), Some(1)]));
    assert!(lines.check_no_bypass().is_ok());

    let api = TcpListener::bind("127.0.0.1:0")?;
    for (listener, is_bypass) in [(api, false), (server, true)] {
        let direct = TcpStream::connect(listener.local_addr()?)?;
        let mut other = Command::new("cat").stdin(OwnedFd::from(listener.accept()?.0)).spawn()?;
        lines.place(1, other.id());
        let checked = lines.check_no_bypass();
        drop(direct);
        other.wait()?;
        assert_eq!(checked.is_err(), is_bypass);
    }
    Ok(())
}
