//! Tells a program from which commit it is built.
//!
//! This is a macro, so that a new commit recompiles only the `main` that calls it. A build script
//! would recompile the library of its package, too.

mod source;

use std::path::Path;

use proc_macro::TokenStream;

/// Expands to a `&str` with the commit's time in Unix seconds, its hash, and the word `modified` if
/// the sources differ from it, separated by spaces. The text is empty if the commit is unknown.
///
/// # Panics
/// If cargo has not started the compiler.
#[proc_macro]
pub fn describe(_: TokenStream) -> TokenStream {
    let package = std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo names the package");
    let (text, files) = source::describe(&Path::new(&package).join("../.."));
    // Cargo watches the files that a crate includes. Unused constants are not in the program.
    let paths = files.iter().filter_map(|file| file.to_str());
    let watched: Vec<_> =
        paths.map(|path| format!("const _: &[u8] = include_bytes!({path:?});")).collect();
    format!("{{ {} {text:?} }}", watched.concat()).parse().expect("a block is Rust")
}
