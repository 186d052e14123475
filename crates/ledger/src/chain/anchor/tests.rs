use super::*;

/// Computed from the layout by a program that shares no code with this crate.
const TEXT: &str = "qa1_BM3Nzc3NzU3Njc3Nzc3Nzc0AAAAAAAAABxERERERERERERERERERERERERERERERERERERERERERAAAAAAAAASwiIiIiIiIiIiIiIiIiIiIiIiIiIiIiIiIiIiIiIiIiIgiIHwTx";

fn anchor() -> Anchor {
    Anchor {
        kind: AnchorKind::History,
        group: GroupId::from_random([0xcd; 16]),
        view: ViewNumber(7),
        view_digest: Digest([0x11; 32]),
        head: BlockId(300),
        head_hash: Digest([0x22; 32]),
    }
}

#[test]
fn the_text_is_that_of_the_layout() {
    assert_eq!(anchor().to_string(), TEXT);
    assert_eq!(format!(" {TEXT}\r\n").parse(), Ok(anchor()));
    for kind in [AnchorKind::WholeView, AnchorKind::Service, AnchorKind::BeforeHistory] {
        let anchor = Anchor { kind, ..anchor() };
        assert_eq!(anchor.to_string().parse(), Ok(anchor));
    }
}

#[test]
fn every_changed_character_is_noticed() {
    for place in PREFIX.len()..LENGTH {
        let mut text = TEXT.to_owned();
        text.replace_range(place..=place, if &TEXT[place..=place] == "A" { "B" } else { "A" });
        assert_eq!(text.parse::<Anchor>(), Err(AnchorError::Checksum), "{place}");
    }
}

#[test]
fn other_texts_get_the_reason() {
    let mut unknown = anchor().to_bytes();
    unknown[0] = 9;
    let sum = checksum(&unknown);
    unknown.extend_from_slice(&sum.0[..CHECKSUM]);
    for (text, error) in [
        ("rum://seed?v=1&c=secret".to_owned(), AnchorError::Seed),
        (String::new(), AnchorError::Prefix),
        (TEXT[1..].to_owned(), AnchorError::Prefix),
        (format!("{}\n{}", &TEXT[..80], &TEXT[80..]), AnchorError::Whitespace(81)),
        (format!("{}é{}", &TEXT[..9], &TEXT[11..]), AnchorError::Character(10)),
        (TEXT[..LENGTH - 1].to_owned(), AnchorError::Length(LENGTH - 1)),
        (format!("{TEXT}{TEXT}"), AnchorError::Length(2 * LENGTH)),
        (format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(unknown)), AnchorError::Kind(9)),
        (Anchor { head: BlockId(u64::MAX), ..anchor() }.to_string(), AnchorError::Impossible),
        (Anchor { head: BlockId(0), ..anchor() }.to_string(), AnchorError::Impossible),
    ] {
        assert_eq!(text.parse::<Anchor>(), Err(error), "{text}");
    }
}
