//! Tests the checker on small crates.

use std::path::Path;

use super::*;

/// The arrows in a folder of the crate with these files.
fn arrows(files: &[(&str, &str)], folder: &str, code: Code) -> Arrows {
    let file = |path: &Path| files.iter().find(|(name, _)| path == Path::new(name));
    Crate::read(&|path| Some(file(path)?.1.to_owned())).arrows(folder, code)
}

fn names(arrows: &Arrows, from: &str) -> String {
    Vec::from_iter(arrows[from].keys().cloned()).join(" ")
}

/// What the module `a` imports if its child `a::inner` has this text.
fn imported(text: &str, code: Code) -> String {
    let lib = "mod a; mod b; mod c; mod d { pub struct D; pub fn work() {} }
               pub use b::B; use self::c::{deep::C as Renamed}; pub use d::*; pub use b::low;
               pub mod old { pub use crate::c::deep::*; }";
    let files = [
        ("lib.rs", lib),
        ("a.rs", "mod inner; struct Own;"),
        ("a/inner.rs", text),
        ("b/mod.rs", "pub struct B; pub mod low; use crate::d::D;"),
        ("b/low.rs", "pub const fn low() {}"),
        ("c.rs", "#[path = \"other.rs\"] pub mod deep;"),
        ("other.rs", "pub struct C;"),
    ];
    names(&arrows(&files, "", code), "a")
}

#[test]
fn every_form_of_a_path_makes_an_arrow() {
    for (text, expected) in [
        ("use crate::{b::{self, low::{low}}, c::{deep::C as _,},};", "b c"),
        ("use {crate::b::B, std::fmt};", "b"),
        ("use super::{super::{b, d::D}, Own};", "b d"),
        ("fn f() { g(0..super::super::c::deep::C::LAST) }", "c"),
        ("fn f(_: &'static crate::b::B, _: <crate::d::D as T>::U) {}", "b d"),
        ("mod x { mod y { use super::super::super::super::b; } }", "b"),
        ("use crate as top; fn f() { top::d::work() }", "d"),
        ("macro_rules! m { () => { use $crate::{b::B}; $crate::d::work() } }", "b d"),
        ("fn f() -> impl Sized + use<> { crate::d::D }", "d"),
        ("use crate::b::MadeByMacro;", "b"),
        ("use crate::b::B::D;", "b"),
    ] {
        assert_eq!(imported(text, Product), expected, "{text}");
    }
}

#[test]
fn a_re_export_hides_no_arrow() {
    for (text, expected) in [
        ("use crate::B;", "b"),
        ("use super::super::Renamed;", "c"),
        ("fn f() { crate::low::low() }", "b"),
        ("use crate::{D, work};", "d"),
        ("use crate::old::C;", "c old"),
        ("use crate::*; fn f(_: B) { work(); c::deep::C }", "b c d"),
    ] {
        assert_eq!(imported(text, Product), expected, "{text}");
    }
}

#[test]
fn what_only_looks_like_an_import_makes_no_arrow() {
    for text in [
        "// crate::b\n/* crate::b /* } */ crate::c */ /// [`crate::d`]\nstruct S;",
        r##"const S: [&str; 2] = ["\" crate::b", r#"" crate::c }"#]; const C: [char; 3] = ['"', '\'', '}'];"##,
        "use other::b::B; use b; mod x { use super::super::Own; }",
        "use crate::*; struct B; fn f(b: B, c: u8) { b.work(c) }",
    ] {
        assert_eq!(imported(text, WithTests), "", "{text}");
    }
}

#[test]
fn the_imports_of_tests_count_only_where_a_rule_says_so() {
    let text = "#[cfg(test)] #[allow(x)] pub(crate) mod tests { use crate::b::B; }
                #[cfg(all(test, unix))] fn f() { crate::c::deep::C }
                #[cfg(test)] use crate::{b, c};
                #[cfg(any(test, unix))] use crate::d::D;";
    assert_eq!(imported(text, Product), "d");
    assert_eq!(imported(text, WithTests), "b c d");
}

#[test]
fn a_nested_folder_has_arrows_of_its_own() {
    let files = [
        ("lib.rs", "mod chain; mod state; pub use chain::view;"),
        ("state.rs", "use crate::view::View;"),
        ("chain.rs", "mod block; mod trx; pub mod view; pub use trx::Trx;"),
        ("chain/block.rs", "use super::Trx; use crate::view::View;"),
        ("chain/trx.rs", "mod parts; pub struct Trx;"),
        ("chain/trx/parts.rs", "use crate::chain; fn f() { chain::block::f() }"),
        ("chain/view.rs", "pub struct View;"),
    ];
    let chain = arrows(&files, "/chain", Product);
    assert_eq!(["block", "trx", "view"].map(|from| names(&chain, from)), ["trx view", "block", ""]);
    assert_eq!(
        NoCircle.breaches(&chain),
        [
            "a circle: block -> trx (chain/block.rs: super::Trx) -> block (chain/trx/parts.rs: chain::block::f)"
        ]
    );
    let top = arrows(&files, "", Product);
    assert_eq!(["chain", "state"].map(|from| names(&top, from)), ["", "chain"]);
}

#[test]
fn each_rule_names_what_breaks_it() {
    let lib = "mod a { use crate::b; } mod b { use crate::c; } mod c {} #[cfg(test)] mod tests {}";
    let arrows = arrows(&[("lib.rs", lib)], "", Product);
    let upwards = "b may not import c (lib.rs: crate::c)";
    for (rule, expected) in [
        (NoCircle, ""),
        (Floors(&["c", "a b"]), ""),
        (Floors(&["b", "a c"]), upwards),
        (Floors(&["c x", "b"]), "there is no module x; a lies on no floor"),
        (Apart("a c"), ""),
        (Apart("b c"), upwards),
    ] {
        assert_eq!(rule.breaches(&arrows).join("; "), expected);
    }
}
