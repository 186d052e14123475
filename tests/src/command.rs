//! Runs the program under test and other programs, and reads what they print.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output};

use quorate_client::Api;
use serde_json::Value;

use crate::binary;

/// The program under test with these arguments, and nothing of the caller's settings.
pub fn program(arguments: &[&str]) -> Command {
    without_settings(binary(), arguments)
}

fn without_settings(program: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        if name.to_str().is_some_and(|n| n.starts_with("QUORATE_")) {
            command.env_remove(name);
        }
    }
    command.args(arguments);
    command
}

/// Runs the program under test.
pub fn quorate(arguments: &[&str]) -> Output {
    quorate_with(arguments, &[])
}

/// Runs the program under test with these environment variables.
pub fn quorate_with(arguments: &[&str], variables: &[(&str, &str)]) -> Output {
    let output = program(arguments).envs(variables.iter().copied()).output();
    output.expect("the program under test starts")
}

/// The `quorate-lab` beside the program under test.
pub fn lab_binary() -> PathBuf {
    binary().with_file_name("quorate-lab")
}

/// The object of `quorate-lab bench`, which must succeed. Spaces separate the arguments in `line`.
pub fn measured(line: &str) -> Value {
    let mut command = without_settings(&lab_binary(), &["bench", "--output", "json"]);
    json_of(&command.args(words(line)).output().expect("quorate-lab starts").succeeded())
}

/// The arguments of a line in which spaces separate them.
pub fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// The one JSON object that a command wrote, on one line.
pub fn json_of(output: &Output) -> Value {
    let text = std::str::from_utf8(&output.stdout).expect("standard output is UTF-8");
    assert_eq!(text.lines().count(), 1, "one line on standard output: {output:?}");
    let value: Value = serde_json::from_str(text).expect("standard output is JSON");
    assert!(value.is_object(), "standard output is an object");
    value
}

/// The exit code and the object of a command with `--output json`.
pub fn outcome(arguments: &[&str]) -> (i32, Value) {
    let output = quorate(&[arguments, &["--output", "json"]].concat());
    (output.status.code().expect("the program ended by itself"), json_of(&output))
}

/// The object of a command that must succeed.
pub fn told(arguments: &[&str]) -> Value {
    json_of(&quorate(&[arguments, &["--output", "json"]].concat()).succeeded())
}

/// What a command prints that must succeed at a node. Spaces separate its arguments.
pub fn shown(api: &Api, line: &str) -> String {
    let output = quorate(&words(&format!("{line} --api {}", api.url()))).succeeded();
    String::from_utf8(output.stdout).expect("text")
}

/// As [`shown`], in JSON.
pub fn object(api: &Api, line: &str) -> Value {
    serde_json::from_str(&shown(api, &format!("{line} --output json"))).expect("JSON")
}

/// What any program prints that must succeed, without surrounding white space.
pub fn says(command: &mut Command) -> String {
    let output = command.output().expect("the program starts");
    assert!(output.status.success(), "{command:?}: {output:?}");
    output.printed().trim().to_owned()
}

/// The output of a program that has ended.
pub trait Ended {
    /// Its standard output.
    fn printed(&self) -> String;
    /// Its standard error.
    fn errors(&self) -> String;
    /// Asserts that its exit code is 0.
    fn succeeded(self) -> Self;
}

impl Ended for Output {
    fn printed(&self) -> String {
        String::from_utf8_lossy(&self.stdout).into_owned()
    }

    fn errors(&self) -> String {
        String::from_utf8_lossy(&self.stderr).into_owned()
    }

    #[track_caller]
    fn succeeded(self) -> Self {
        assert!(self.status.success(), "{self:?}");
        self
    }
}

/// A process that is killed without a warning when it is dropped.
pub struct Process(pub Child);

impl Drop for Process {
    fn drop(&mut self) {
        // An error means that it has ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
