//! The letters of names beyond ASCII.
//!
//! The table is a rule of the consensus, so it comes from no library, and only a new revision can extend it. It has the
//! Latin letters of Europe's languages, Turkish and Vietnamese. It lacks those that look like another letter than the
//! one that they stand for, as `þ` looks like `p`.

/// ASCII letters, and the letters that they stand for.
const LETTERS: [(&str, &str); 43] = [
    ("A", "ÀÁÂÃÄÅĀĂĄẠẢẤẦẨẪẬẮẰẲẴẶ"),
    ("a", "àáâãäåāăąạảấầẩẫậắằẳẵặ"),
    ("AE", "Æ"),
    ("ae", "æ"),
    ("C", "ÇĆĈĊČ"),
    ("c", "çćĉċč"),
    ("D", "ÐĎĐ"),
    ("d", "ðďđ"),
    ("E", "ÈÉÊËĒĔĖĘĚẸẺẼẾỀỂỄỆ"),
    ("e", "èéêëēĕėęěẹẻẽếềểễệ"),
    ("G", "ĜĞĠĢ"),
    ("g", "ĝğġģ"),
    ("H", "ĤĦ"),
    ("h", "ĥħ"),
    ("I", "ÌÍÎÏĨĪĬĮİỈỊ"),
    ("i", "ìíîïĩīĭįıỉị"),
    ("J", "Ĵ"),
    ("j", "ĵ"),
    ("K", "Ķ"),
    ("k", "ķ"),
    ("L", "ĹĻĽŁ"),
    ("l", "ĺļľł"),
    ("N", "ÑŃŅŇ"),
    ("n", "ñńņň"),
    ("O", "ÒÓÔÕÖØŌŎŐƠỌỎỐỒỔỖỘỚỜỞỠỢ"),
    ("o", "òóôõöøōŏőơọỏốồổỗộớờởỡợ"),
    ("OE", "Œ"),
    ("oe", "œ"),
    ("R", "ŔŖŘ"),
    ("r", "ŕŗř"),
    ("S", "ŚŜŞŠȘ"),
    ("s", "śŝşšș"),
    ("ss", "ß"),
    ("T", "ŢŤȚ"),
    ("t", "ţťț"),
    ("U", "ÙÚÛÜŨŪŬŮŰŲƯỤỦỨỪỬỮỰ"),
    ("u", "ùúûüũūŭůűųưụủứừửữự"),
    ("W", "Ŵ"),
    ("w", "ŵ"),
    ("Y", "ÝŶŸỲỴỶỸ"),
    ("y", "ýÿŷỳỵỷỹ"),
    ("Z", "ŹŻŽ"),
    ("z", "źżž"),
];

/// The ASCII letters that stand for a letter of the table. They have no more bytes than it.
pub(in crate::governance) fn in_ascii(letter: char) -> Option<&'static str> {
    LETTERS.iter().find(|(_, letters)| letters.contains(letter)).map(|(ascii, _)| *ascii)
}
