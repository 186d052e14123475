use super::*;
use crate::governance::quoted;

fn name(text: &str) -> Name {
    text.parse().unwrap_or_else(|error| panic!("{text}: {error}"))
}

#[test]
fn real_firms_have_names_with_a_plain_form() {
    for (text, plain) in [
        ("Müller GmbH", "Muller GmbH"),
        ("O'Brien (UK) Ltd", "OBrien UK Ltd"),
        ("Société Générale", "Societe Generale"),
        ("Łódź Sp. z o.o.", "Lodz Sp. z o.o."),
        ("A.P. Møller - Mærsk A/S", "A.P. Moller - Maersk AS"),
        ("Kühne + Nagel, Inc.", "Kuhne & Nagel Inc."),
        ("Türkiye İş Bankası", "Turkiye Is Bankasi"),
        ("Weiß ( Söhne )", "Weiss Sohne"),
    ] {
        assert_eq!((name(text).as_str(), name(text).plain()), (text, name(plain)));
        assert!(!name(text).is_plain() && name(plain).is_plain(), "{text}");
        assert_eq!(name(text).skeleton(), name(plain).skeleton());
    }
}

#[test]
fn nothing_outside_the_table_is_a_name() {
    let disguised_address = format!("0x{}é", "a".repeat(39));
    for bad in [
        "M\u{443}ller",
        "\u{391}lice",
        "Mu\u{308}ller",
        "a\u{202e}b",
        "a\u{200d}b",
        "a\u{a0}b",
        "\u{ff21}lice",
        "ßob",
        "AßB",
        "(UK) Ltd",
        "Bob/shop",
        "Bob A/Shop",
        "A/S K/S",
        &"ü".repeat(MAX_MEMBER_NAME / 2 + 1),
        &disguised_address,
    ] {
        assert_eq!(bad.parse::<Name>(), Err(NameError), "{bad:?}");
    }
    assert!(
        NameError::hint("Mu\u{308}ller")
            .is_some_and(|hint| hint.contains("U+0308: write the accent"))
    );
    assert!(NameError::hint("O\u{2019}Brien").is_some_and(|hint| hint.contains("apostrophe")));
    assert_eq!(NameError::hint("a  b"), None);
}

/// Messages put names into commands with `{:?}`, and into the words of a proposal with [`quoted`].
#[test]
fn each_character_of_a_name_has_a_plain_form_and_stands_for_itself_between_double_quotes() {
    let texts = ('\0'..'\u{2100}').map(|character| format!("a{character}a"));
    let names = Vec::from_iter(texts.filter_map(|text| text.parse::<Name>().ok()));
    assert!(names.len() > 300);
    for one in names {
        let (text, plain) = (one.as_str(), one.plain());
        assert!(name(plain.as_str()).is_plain() && plain.as_str().len() <= text.len(), "{text}");
        assert!(!text.contains(['"', '$', '`', '\\', '!']), "{text}");
        assert_eq!([format!("{text:?}"), quoted(text)], [(); 2].map(|()| format!("\"{text}\"")));
    }
}
