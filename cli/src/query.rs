//! Reads the options of `rows list`. They mean what `where` and `orderBy` do in the package, as
//! `wasm/tests/vectors/conditions.json` checks.

use gossipstore_core::rows::{Column, Condition, Filter, KeyRange, Query, range_of_type, write_sort_key};
use serde_json::{Map, Value as Json};

use crate::{Result, json};

const OPERATORS: [&str; 8] = ["gt", "gte", "lt", "lte", "in", "not", "startsWith", "has"];

/// The longest encoded operand in bytes. Only the first 1,024 bytes of a text are compared.
const OPERAND_BYTES_MAX: usize = 1024 + 3;

const END: u8 = u8::MAX;

pub(crate) fn parse(
    collection: &str,
    conditions: Option<&str>,
    order: &[String],
    limit: Option<usize>,
) -> Result<Query> {
    let mut query = Query::all(collection);
    if let Some(text) = conditions {
        let json = json::parse(text);
        let json = json.map_err(|error| format!("--where is refused: {error}. Write it as '{{\"done\":true}}'"))?;
        query.filter = parse_filter(&json)?;
    }
    let keys = Vec::from_iter(
        order
            .iter()
            .map(|key| key.trim())
            .map(|key| match key.strip_prefix('-') {
                Some(name) => (name, true),
                None => (key, false),
            }),
    );
    if keys.iter().any(|(name, _)| name.is_empty()) {
        return Err("--order-by has an empty name; write it as done,-due".into());
    }
    // Ties are sorted by id, in the direction of the first key unless the id is named.
    query.reverse = keys
        .iter()
        .find(|(name, _)| *name == "id")
        .or(keys.first())
        .is_some_and(|(_, is_descending)| *is_descending);
    let columns = keys
        .iter()
        .take_while(|(name, _)| *name != "id")
        .map(|(name, is_descending)| Column {
            is_descending: *is_descending != query.reverse,
            ..Column::of(name)
        });
    query.columns = columns.collect();
    query.limit = limit.unwrap_or(usize::MAX);
    Ok(query)
}

fn parse_filter(json: &Json) -> Result<Filter> {
    let all = |json: &Json| -> Result<Filter> {
        let fields = json
            .as_object()
            .ok_or("--where takes an object of conditions, or an array of those")?;
        let tests = fields.iter().map(|(name, given)| {
            let condition = parse_condition(name, given).map_err(|problem| format!("--where: {name} {problem}"))?;
            Ok(Filter::Field(Column::of(name), condition))
        });
        Ok(Filter::All(tests.collect::<Result<_>>()?))
    };
    match json {
        Json::Array(alternatives) => Ok(Filter::Any(alternatives.iter().map(all).collect::<Result<_>>()?)),
        one => all(one),
    }
}

fn parse_condition(name: &str, given: &Json) -> std::result::Result<Condition, String> {
    let equal = Map::from_iter([("in".into(), Json::Array(vec![given.clone()]))]);
    // Any other object is most likely a mistake. `in` compares with one.
    let operators = given
        .as_object()
        .filter(|object| !object.contains_key("$tag"))
        .unwrap_or(&equal);
    if operators.is_empty() {
        return Err("has an empty condition; leave the field out for all rows".into());
    }
    let after = |key: &[u8]| [key, &[if name == "id" { 0 } else { END }]].concat();
    let missing = || (vec![1], vec![1, END]);
    let mut bounds = (Vec::new(), vec![END]);
    let (mut of_type, mut values, mut has, mut not) = (None, None, None, None);
    for (operator, operand) in operators {
        match (operator.as_str(), operand) {
            ("not", _) => not = Some(parse_condition(name, operand)?.into()),
            ("has", Json::Array(_)) => return Err(r#"has a list for "has"; write {"has":{"in":[…]}}"#.into()),
            ("has", _) => has = Some(parse_condition(name, operand)?.into()),
            ("in", Json::Array(all)) => {
                values = Some(
                    all.iter()
                        .map(|one| key_of(name, one))
                        .collect::<std::result::Result<Vec<_>, _>>()?,
                )
            }
            ("in", _) => return Err(r#"needs an array for "in""#.into()),
            ("gte", Json::Null) if name != "id" => {}
            ("gt", Json::Null) if name != "id" => narrow(&mut bounds, (missing().1, vec![END])),
            ("gt" | "gte" | "lt" | "lte", _) | ("startsWith", Json::String(_)) => {
                let key = key_of(name, operand)?;
                let range = if name == "id" {
                    Some((Vec::new(), vec![END]))
                } else {
                    range_of_type(&key)
                };
                let range = range.ok_or_else(|| {
                    format!(r#"cannot be ordered by its "{operator}"; pass a number, a date, a text or a boolean"#)
                })?;
                if of_type.replace(range.clone()).is_some_and(|other| other != range) {
                    return Err("has bounds of two types; give both the type of the field".into());
                }
                narrow(&mut bounds, range);
                // The sort key of a text ends with a terminator.
                let prefix = &key[..key.len() - usize::from(name != "id")];
                narrow(
                    &mut bounds,
                    match operator.as_str() {
                        "gt" => (after(&key), vec![END]),
                        "gte" => (key.clone(), vec![END]),
                        "lt" => (Vec::new(), key.clone()),
                        "lte" => (Vec::new(), after(&key)),
                        _ => (prefix.to_vec(), [prefix, &[END]].concat()),
                    },
                );
            }
            ("startsWith", _) => return Err(r#"needs a text for "startsWith""#.into()),
            _ => {
                return Err(format!(
                    r#"has the unknown operator "{operator}"; use {}"#,
                    OPERATORS.join(", ")
                ));
            }
        }
    }
    let takes_missing = of_type.is_some() && operators.get("gte") == Some(&Json::Null) && !operators.contains_key("gt");
    let mut ranges = Vec::from_iter(takes_missing.then(missing).into_iter().chain([bounds]));
    if let Some(values) = &mut values {
        values.retain(|key| ranges.iter().any(|(from, until)| (from..until).contains(&key)));
        values.sort_unstable();
        values.dedup();
        ranges = values.iter().map(|key| (key.clone(), after(key))).collect();
    }
    let is_values = values.is_some();
    Ok(Condition {
        ranges,
        is_values,
        has,
        not,
    })
}

/// Returns the sort key of an operand.
fn key_of(name: &str, operand: &Json) -> std::result::Result<Vec<u8>, String> {
    match (name, operand) {
        ("id", Json::String(id)) if !id.contains('\0') => return Ok(id.as_bytes().into()),
        ("updatedAt", Json::Number(_)) | ("updatedBy", Json::String(_)) => {}
        ("id" | "updatedBy", _) => return Err("takes a text".into()),
        ("updatedAt", _) => return Err("takes a number of milliseconds since 1970".into()),
        _ => {}
    }
    let encoded = json::encode(operand)?;
    if encoded.len() > OPERAND_BYTES_MAX - if operand.is_string() { 0 } else { 3 } {
        return Err("has a value of more than 1 KiB".into());
    }
    let mut key = Vec::new();
    write_sort_key(Some(&encoded), &mut key);
    Ok(key)
}

fn narrow(bounds: &mut KeyRange, (from, until): KeyRange) {
    *bounds = (from.max(bounds.0.clone()), until.min(bounds.1.clone()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_condition_selects_the_values_that_it_does_in_the_package() {
        let vectors: Json = serde_json::from_str(include_str!("../../wasm/tests/vectors/conditions.json")).unwrap();
        let values = vectors["values"].as_object().unwrap();
        for vector in vectors["conditions"].as_array().unwrap() {
            let selected = parse_condition("any", &vector[0]).ok().map(|condition| {
                let matches = |value: &Json| condition.matches(&json::encode(value).unwrap(), &mut Vec::new());
                let mut names = Vec::from_iter(
                    values
                        .iter()
                        .filter(|(_, value)| matches(value))
                        .map(|(name, _)| &**name),
                );
                names.sort_unstable();
                names.concat()
            });
            assert_eq!(selected.as_deref(), vector[1].as_str(), "{}", vector[0]);
        }
    }
}
