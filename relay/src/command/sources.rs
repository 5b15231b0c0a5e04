//! Reads the arguments from their three sources: flags, then the environment, then a file.

use std::{
    ffi::OsString,
    fs,
    path::{Path, PathBuf},
};

use clap::{Arg, ArgAction, ArgMatches, Command, CommandFactory as _, FromArgMatches as _, parser::ValueSource};
use toml::{Table, Value};

use super::arguments::Arguments;

const VARIABLE_PREFIX: &str = "GOSSIPSTORE_RELAY_";

/// Returns the arguments. Ends the process after `--help`, or if one of them is invalid.
pub(crate) fn read() -> Result<Arguments, String> {
    let command = Arguments::command().mut_args(with_variable);
    let mut flags: Vec<_> = std::env::args_os().collect();
    // An option may need another one that only the file has.
    let explicit = command.clone().ignore_errors(true).get_matches_from(&flags);
    // After `--help`, and before clap reports an option that an unknown variable was meant to set.
    check_variables(&command)?;
    if let Some(path) = explicit.get_one::<PathBuf>("config") {
        flags.extend(
            read_config_flags(path, &command, &explicit)
                .map_err(|error| format!("cannot use {}: {error}", path.display()))?,
        );
    }
    Arguments::from_arg_matches(&command.get_matches_from(flags)).map_err(|error| error.to_string())
}

fn variable_of(option: &Arg) -> String {
    format!("{VARIABLE_PREFIX}{}", option.get_id().as_str().to_uppercase())
}

fn with_variable(option: Arg) -> Arg {
    let variable = variable_of(&option);
    let delimiter = matches!(option.get_action(), ArgAction::Append).then_some(',');
    // Compose passes on empty variables. A switch that is off must not conflict with other options.
    let is_switch = matches!(option.get_action(), ArgAction::SetTrue | ArgAction::Count);
    let is_unset = |value: OsString| value.is_empty() || is_switch && (value == "false" || value == "0");
    let option = option.value_delimiter(delimiter);
    match std::env::var_os(&variable).is_some_and(is_unset) {
        true => option,
        false => option.env(variable).hide_env(true),
    }
}

/// Fails if a variable has the relay's prefix, but belongs to no option. An empty one is not set.
fn check_variables(command: &Command) -> Result<(), String> {
    let known: Vec<_> = command.get_arguments().map(variable_of).collect();
    let mut unknown = Vec::new();
    for (name, value) in std::env::vars_os() {
        let name = name.to_string_lossy().into_owned();
        let is_set = name.starts_with(VARIABLE_PREFIX) && !value.is_empty();
        if is_set && !known.contains(&name) && !is_service_link(&name, &value.to_string_lossy()) {
            unknown.push(name);
        }
    }
    if unknown.is_empty() {
        return Ok(());
    }
    unknown.sort();
    Err(format!(
        "there is no option for {} in the environment; --help lists all options, and CHANGELOG.md gives the upgrade \
         step for those of earlier versions",
        unknown.join(", ")
    ))
}

/// Returns whether a variable has a form that Kubernetes or a link of Docker sets for a service.
/// It has the relay's prefix if the service's name begins with `gossipstore-relay`.
fn is_service_link(name: &str, value: &str) -> bool {
    let words: Vec<_> = name.split('_').collect();
    match words[..] {
        [.., "SERVICE", "HOST"] => true,
        // An operator who means the relay's own port gives a number, and must get the error.
        [.., "PORT"] if value.contains("://") => true,
        [.., "NAME"] if value.starts_with('/') => true,
        [.., "PORT", _, "TCP" | "UDP" | "SCTP"] => true,
        [.., "PORT", _, "TCP" | "UDP" | "SCTP", _] => true,
        _ => name.contains("_SERVICE_PORT") || name.contains("_ENV_"),
    }
}

/// Returns the options of a TOML file as flags, except for those that are set in `explicit`.
fn read_config_flags(path: &Path, command: &Command, explicit: &ArgMatches) -> Result<Vec<OsString>, String> {
    let text = fs::read_to_string(path).map_err(|error| error.to_string())?;
    let table: Table = text.parse().map_err(|error: toml::de::Error| {
        // The usual message quotes the line, which may contain the secret.
        let before = text.bytes().take(error.span().unwrap_or_default().start);
        format!(
            "line {}: {}",
            before.filter(|byte| *byte == b'\n').count() + 1,
            error.message()
        )
    })?;
    let mut flags = Vec::new();
    for (name, value) in &table {
        let option = command.get_arguments().find(|option| option.get_long() == Some(name));
        let option = option.ok_or_else(|| format!("there is no option `{name}`; --help lists all"))?;
        // clap does not see a variable that turns a switch off.
        let is_set = std::env::var_os(variable_of(option)).is_some_and(|value| !value.is_empty());
        if is_set || explicit.value_source(option.get_id().as_str()) == Some(ValueSource::CommandLine) {
            continue;
        }
        for value in value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice) {
            match value {
                Value::Boolean(is_set) => flags.extend(is_set.then(|| format!("--{name}"))),
                Value::Integer(count @ 0..=9) if matches!(option.get_action(), ArgAction::Count) => {
                    flags.extend((0..*count).map(|_| format!("--{name}")));
                }
                Value::Integer(number) => flags.push(format!("--{name}={number}")),
                Value::String(text) => flags.push(format!("--{name}={text}")),
                _ => return Err(format!("`{name}` must be a text, a whole number, true or false")),
            }
        }
    }
    Ok(flags.into_iter().map(Into::into).collect())
}
