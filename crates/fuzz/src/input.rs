//! How targets divide their input.

/// Stands between the parts of an input. Unlike a length, it stays valid when the fuzzer inserts
/// or removes bytes.
const SEPARATOR: &[u8] = b"\xfe\xed\xfa\xce";

/// Bounds the parts of one input, and with them the time of one execution.
const PARTS: usize = 24;

/// A decoder with its checks, for [`choose`].
pub type Case = fn(&[u8]);

/// The parts between the separators.
pub fn parts(mut input: &[u8]) -> Vec<&[u8]> {
    let mut parts = Vec::new();
    while parts.len() + 1 < PARTS
        && let Some(at) = input.windows(SEPARATOR.len()).position(|bytes| bytes == SEPARATOR)
    {
        parts.push(&input[..at]);
        input = &input[at + SEPARATOR.len()..];
    }
    parts.push(input);
    parts
}

/// The input with these parts.
pub fn join(parts: &[impl AsRef<[u8]>]) -> Vec<u8> {
    parts.iter().map(AsRef::as_ref).collect::<Vec<_>>().join(SEPARATOR)
}

/// Runs the case that the first byte selects on the other bytes. New cases go to the end of their
/// list, so that stored inputs keep their meaning.
pub fn choose(cases: &[Case], input: &[u8]) {
    if let Some((&case, rest)) = input.split_first()
        && let Some(case) = cases.get(usize::from(case))
    {
        case(rest);
    }
}

/// Two bytes that select a route or a command by its text, also after others have been added.
pub fn id_of(text: &str) -> [u8; 2] {
    (crc32fast::hash(text.as_bytes()) as u16).to_be_bytes()
}

/// The input that gives `bytes` to the case with this number.
pub fn tagged(case: usize, bytes: impl AsRef<[u8]>) -> Vec<u8> {
    [&[u8::try_from(case).expect("a case has one byte")], bytes.as_ref()].concat()
}
