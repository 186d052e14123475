//! The check that tests make of each canonical encoding.

/// Every prefix and every single-byte change of `bytes`, at a step that bounds their number.
pub fn mutations(bytes: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let step = bytes.len() / 300 + 1;
    let cuts = (0..bytes.len()).step_by(step).map(|end| bytes[..end].to_vec());
    let flips = (0..bytes.len()).step_by(step).flat_map(move |place| {
        [0x01, 0x80, 0xff].into_iter().map(move |bits| {
            let mut changed = bytes.to_vec();
            changed[place] ^= bits;
            changed
        })
    });
    cuts.chain(flips)
}

/// What every codec keeps: a value survives, and whatever is accepted is written again alike.
pub fn check_codec<T>(value: &T)
where
    T: crate::encoding::codec::Canonical + PartialEq + std::fmt::Debug,
{
    let bytes = value.to_bytes();
    assert!(bytes.len() <= T::MAX_BYTES, "{} bytes of {}", bytes.len(), T::MAX_BYTES);
    assert_eq!(T::from_bytes(&bytes).as_ref(), Ok(value));
    let mut longer = bytes.clone();
    longer.push(0);
    assert!(T::from_bytes(&longer).is_err(), "trailing bytes are refused");
    let mut other_version = bytes.clone();
    let unknown = T::NEWEST_VERSION + 1;
    other_version[0] = unknown;
    assert_eq!(
        T::from_bytes(&other_version),
        Err(crate::encoding::codec::CodecError::Version(unknown))
    );
    for version in (1..unknown).filter(|version| *version != bytes[0]) {
        other_version[0] = version;
        assert_ne!(T::from_bytes(&other_version).as_ref(), Ok(value), "one version for a value");
    }
    for changed in mutations(&bytes) {
        if let Ok(read) = T::from_bytes(&changed) {
            assert_eq!(read.to_bytes(), changed, "accepted bytes are the canonical ones");
        }
    }
}
