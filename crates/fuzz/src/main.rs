//! The fuzzing program: libFuzzer on the target that the variable `FUZZ_TARGET` names.
//!
//! | variable | the program |
//! |---|---|
//! | none | prints the names of the targets |
//! | `FUZZ_UNPACK=DIR` | first writes the target's seeds and its committed corpus into `DIR` |
//! | `FUZZ_PACK=DIR` | prints the inputs in `DIR` as a file for `corpus/`, and ends |
#![no_main]

use std::io::Write as _;
use std::sync::LazyLock;
use std::{env, process};

use quorate_fuzz::{TARGETS, Target, corpus};

static TARGET: LazyLock<&Target> = LazyLock::new(|| {
    let Ok(name) = env::var("FUZZ_TARGET") else {
        let names: String = TARGETS.iter().map(|target| format!("{}\n", target.name)).collect();
        print_and_end(names.as_bytes());
    };
    Target::named(&name).unwrap_or_else(|| {
        eprintln!("there is no target {name}; without FUZZ_TARGET this program lists the targets");
        process::exit(2);
    })
});

fn print_and_end(bytes: &[u8]) -> ! {
    let mut out = std::io::stdout();
    process::exit(i32::from(out.write_all(bytes).and_then(|()| out.flush()).is_err()));
}

fn prepare() {
    if let Some(dir) = env::var_os("FUZZ_PACK") {
        print_and_end(&corpus::pack(dir.as_ref()).expect("FUZZ_PACK names a directory"));
    }
    let mut inputs = TARGET.seeds();
    if let Some(dir) = env::var_os("FUZZ_UNPACK") {
        inputs.extend(corpus::committed(TARGET.name).into_iter().map(|(_, input)| input));
        corpus::unpack(&inputs, dir.as_ref()).expect("FUZZ_UNPACK names a directory");
    }
}

libfuzzer_sys::fuzz_target!(init: prepare(), |input: &[u8]| TARGET.run(input));
