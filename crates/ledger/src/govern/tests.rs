//! Encodings, names, counts and words of proposals.
