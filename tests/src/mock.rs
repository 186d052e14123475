//! Ports and requests of the servers that tests set up themselves.

use std::io::{BufRead as _, BufReader};
use std::net::{TcpListener, TcpStream};

/// A listener on a free port of the loopback interface, and that port.
pub fn listener() -> (TcpListener, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = listener.local_addr().expect("it is bound").port();
    (listener, port)
}

/// The lines of an HTTP request before its body.
pub fn request_head(stream: &TcpStream) -> Vec<String> {
    let lines = BufReader::new(stream).lines().map_while(Result::ok);
    lines.take_while(|line| !line.is_empty()).collect()
}
