//! A property: a scan, an index and the disk answer a query as a plain filter and sort does.

use std::{collections::BTreeMap, time::Duration};

use gossipstore_core::{
    disk::{DiskError, DiskReader, JOURNAL_END, RangeReader},
    replica::{FieldOperation, Operation, RowAction, ValueRef, WriteBatch},
    rows::{Column, Condition, DiskQuery, Filter, Loaded, Page, Query, QueryPlanner, Row, Selection, write_sort_key},
    sim::Random,
};

use crate::{
    rows::{forge, meet},
    support::{
        Driver,
        rows::{Cbor, UNDEFINED, decode, delete, encode, execute, insert, item_of, key, object, set, set_of, update},
        stored::{Records, SMALL, StoredReplica, store},
    },
};

const IDS: usize = 40;
const FIELDS: [&str; 6] = ["state", "rank", "tags", "id", "updatedAt", "updatedBy"];
const TAGS: [&str; 3] = ["a", "b", "c"];

/// The rows of a result with their ids, its count, and its groups.
type Outcome = (Vec<(String, Row)>, usize, BTreeMap<Vec<u8>, usize>);

#[test]
fn scan_index_and_disk_agree_with_a_plain_filter_and_sort() {
    let seeds =
        std::env::var("GOSSIPSTORE_SEED").map_or(0..12, |seed| seed.parse().map(|seed| seed..seed + 1).unwrap());
    let mut from_disk = 0;
    for seed in seeds {
        let random = &mut Random::new(seed);
        let (mut ada, mut ben) = (StoredReplica::new(SMALL), Driver::new(2));
        // These are asked after each change, so that their scans and indexes have to follow it.
        let lasting = Vec::from_iter((0..8).map(|_| query_of(random)));
        for _ in 0..12 {
            for driver in [&mut ada.driver, &mut ben] {
                (0..12).for_each(|_| change(driver, random));
            }
            let damaged = format!(
                "\0cards\0{}{}",
                random.below(IDS),
                random.pick(&["", "\0rank", "\0other"])
            );
            forge(&mut ben, [(damaged, vec![0x82])]);
            meet(&mut ada.driver, &mut ben);
            // Values expire, and the changes of the other replica go to the disk.
            for driver in [&mut ada.driver, &mut ben] {
                driver.advance_time(Duration::from_secs(2));
            }
            while ada.flush(random.chance(15)) {}
            for query in lasting.iter().cloned().chain((0..8).map(|_| query_of(random))) {
                let expected = plain(&ada.driver, &query);
                let replica = &ada.driver.replica;
                let answer = |driver: &Driver, query: &Query| driver.replica.query(query, &mut lost, driver.now);
                let scanned = all_pages(&query, |query| {
                    let mut planner = QueryPlanner::default();
                    until_answered(|| planner.query(replica.store().into(), query, &mut lost, ada.driver.now))
                });
                let planned = all_pages(&query, |query| until_answered(|| answer(&ada.driver, query)));
                let declared = Query {
                    is_declared: true,
                    ..query.clone()
                };
                let indexed = all_pages(&declared, |query| until_answered(|| answer(&ben, query)));
                for (way, found) in [("scan", scanned), ("planner", planned), ("index", indexed)] {
                    assert_eq!(
                        found,
                        Some(expected.clone()),
                        "{way}, GOSSIPSTORE_SEED={seed}: {query:?}"
                    );
                }
                if let Some(found) = all_pages(&query, |query| on_disk(&ada, &ada.records, query).unwrap()) {
                    assert_eq!(found, expected, "disk, GOSSIPSTORE_SEED={seed}: {query:?}");
                    from_disk += 1;
                }
            }
        }
    }
    assert!(from_disk > 100, "the disk has answered only {from_disk} queries");
}

#[test]
fn a_query_of_the_disk_fails_if_any_page_is_missing_or_damaged() {
    let mut ada = StoredReplica::new(SMALL);
    for id in 0..IDS {
        let row = insert(&id.to_string(), &object([("rank", Cbor::from(1))]));
        execute(&mut ada.driver, WriteBatch::atomic([row])).unwrap();
    }
    ada.settle();
    let count = Query {
        selection: Selection::Count,
        ..Query::all("cards")
    };
    assert_eq!(on_disk(&ada, &ada.records, &count).unwrap().unwrap().count, IDS);
    let pages = Vec::from_iter(ada.records.keys().filter(|key| key[0] == 3));
    assert!(pages.len() > 3);
    for page in pages {
        let mut records = ada.records.clone();
        records.get_mut(page).unwrap()[3] ^= 1;
        assert!(on_disk(&ada, &records, &count).is_err());
        records.remove(page);
        assert!(on_disk(&ada, &records, &count).is_err());
    }
}

fn lost(_: &ValueRef) -> Loaded {
    Loaded::Lost
}

fn value_of(field: &str, random: &mut Random) -> Cbor {
    match field {
        "id" => random.below(IDS).to_string().into(),
        _ if random.chance(10) => Cbor::Null,
        "tags" => set_of(TAGS.into_iter().filter(|_| random.chance(50)).map(Cbor::from)),
        "state" => random.pick(&["open", "opened", "done"]).into(),
        _ => (random.below(6) as i64).into(),
    }
}

/// Makes a random write, which may be refused.
fn change(driver: &mut Driver, random: &mut Random) {
    let id = random.below(IDS).to_string();
    let field = random.pick(&FIELDS[..3]);
    let tag = encode(&Cbor::Array(vec![random.pick(&TAGS).into()]));
    let operation = match random.below(100) {
        0..30 => {
            let given = Vec::from_iter(FIELDS[..3].iter().filter(|_| random.chance(80)));
            let row = insert(
                &id,
                &object(given.into_iter().map(|field| (field, value_of(field, random)))),
            );
            let Operation::Row(key, RowAction::Insert(mut new)) = row else {
                unreachable!()
            };
            new.if_missing = random.chance(20);
            let row = Operation::Row(key, RowAction::Insert(new));
            if random.chance(20) {
                Operation::Expiring(Duration::from_secs(5), row.into())
            } else {
                row
            }
        }
        30..60 => set(&id, field, value_of(field, random)),
        60..66 => update(&id, field, FieldOperation::Set(UNDEFINED.into())),
        66..72 => update(&id, "rank", FieldOperation::Increment(2)),
        72..80 => update(&id, "tags", FieldOperation::Add(tag)),
        80..85 => update(&id, "tags", FieldOperation::Remove(tag)),
        // Long values split a scan into segments.
        85..92 => set(&id, "text", "x".repeat(random.pick(&[10, 200_000]))),
        _ => delete(&id),
    };
    let batch = WriteBatch {
        may_prune: random.chance(70),
        ..WriteBatch::atomic([operation])
    };
    let _ = execute(driver, batch);
}

fn sort_key(value: &[u8]) -> Vec<u8> {
    let mut key = Vec::new();
    write_sort_key(Some(value), &mut key);
    key
}

fn column_of(field: &str) -> Column {
    Column {
        default: (field == "state").then(|| encode(&"open".into())),
        ..Column::of(field)
    }
}

fn condition_of(field: &str, random: &mut Random) -> Condition {
    let mut key = || match value_of(field, random) {
        Cbor::Text(id) if field == "id" => id.into_bytes(),
        value => sort_key(&encode(&value)),
    };
    let mut keys = vec![key(), key(), key()];
    keys.truncate(1 + random.below(3));
    keys.sort();
    keys.dedup();
    let after = |key: &Vec<u8>| [&key[..], &[if field == "id" { 0 } else { 255 }]].concat();
    let of = |ranges, is_values| Condition {
        ranges,
        is_values,
        has: None,
        not: None,
    };
    let all = || of(vec![(Vec::new(), vec![255])], false);
    match random.below(5) {
        _ if field == "tags" => {
            let tag = sort_key(&encode(&random.pick(&TAGS).into()));
            Condition {
                has: Some(of(vec![(tag.clone(), after(&tag))], true).into()),
                ..all()
            }
        }
        0 => Condition {
            not: Some(condition_of(field, random).into()),
            ..all()
        },
        1 => of(vec![(keys[0].clone(), vec![255])], false),
        _ => of(keys.iter().map(|key| (key.clone(), after(key))).collect(), true),
    }
}

fn query_of(random: &mut Random) -> Query {
    let all = |random: &mut Random| {
        let fields = Vec::from_iter(FIELDS[..4].iter().filter(|_| random.chance(25)));
        Filter::All(Vec::from_iter(
            fields
                .iter()
                .map(|field| Filter::Field(column_of(field), condition_of(field, random))),
        ))
    };
    let filter = match random.below(10) {
        0 => Filter::Any(vec![all(random), all(random)]),
        1 => Filter::Not(all(random).into()),
        _ => all(random),
    };
    let column = |random: &mut Random| Column {
        is_descending: random.chance(20),
        ..column_of(random.pick(&FIELDS))
    };
    let mut columns = Vec::from_iter((0..random.below(3)).map(|_| column(random)));
    columns.retain(|column| column.field != "id");
    let selection = match random.below(5) {
        0 => Selection::Count,
        1 => Selection::Groups(column_of(random.pick(&FIELDS))),
        _ => Selection::Rows,
    };
    Query {
        filter,
        columns,
        reverse: random.chance(50),
        offset: if selection == Selection::Rows {
            random.pick(&[0, 0, 0, 1, 7, 100])
        } else {
            0
        },
        limit: random.pick(&[2, 9, 1_000]),
        selection,
        ..Query::all("cards")
    }
}

fn field_of(id: &str, row: &Row, column: &Column) -> Vec<u8> {
    let value = match column.field.as_str() {
        "id" => Some(id.into()),
        "updatedAt" => Some(row.updated_at.0.into()),
        "updatedBy" => Some(row.updated_by.to_string().into()),
        field => item_of(&decode(&row.fields), field),
    };
    value
        .map(|value| encode(&value))
        .or(column.default.clone())
        .unwrap_or(encode(&Cbor::Null))
        .to_vec()
}

fn passes(filter: &Filter, id: &str, row: &Row) -> bool {
    fn has_id(condition: &Condition, id: &[u8]) -> bool {
        let is_in = |(from, until): &(Vec<u8>, Vec<u8>)| (&from[..]..&until[..]).contains(&id);
        condition.ranges.iter().any(is_in) && !condition.not.as_ref().is_some_and(|not| has_id(not, id))
    }
    match filter {
        Filter::Search(_) | Filter::Changed(_) => unreachable!("`team-model.test.ts` has their laws"),
        Filter::All(parts) => parts.iter().all(|part| passes(part, id, row)),
        Filter::Any(parts) => parts.iter().any(|part| passes(part, id, row)),
        Filter::Not(inner) => !passes(inner, id, row),
        Filter::Field(column, condition) if column.field == "id" => has_id(condition, id.as_bytes()),
        Filter::Field(column, condition) => condition.matches(&field_of(id, row, column), &mut Vec::new()),
    }
}

/// Reads each row whole, and then filters and sorts them.
fn plain(driver: &Driver, query: &Query) -> Outcome {
    let read = |id: String| {
        Some((
            id.clone(),
            Row::read(driver.replica.store(), &key(&id), &mut lost)?.ok()??,
        ))
    };
    let mut rows = Vec::from_iter((0..IDS).filter_map(|id| read(id.to_string())));
    rows.retain(|(id, row)| passes(&query.filter, id, row));
    rows.sort_by_cached_key(|(id, row)| {
        let keys = query.columns.iter().map(|column| {
            let key = sort_key(&field_of(id, row, column));
            Vec::from_iter(key.iter().map(|byte| if column.is_descending { !byte } else { *byte }))
        });
        (Vec::from_iter(keys), id.clone())
    });
    if query.reverse {
        rows.reverse();
    }
    let mut groups = BTreeMap::new();
    match &query.selection {
        Selection::Rows => return (rows.into_iter().skip(query.offset).collect(), 0, groups),
        Selection::Groups(column) => {
            for (id, row) in &rows {
                let members = match decode(&field_of(id, row, column)) {
                    Cbor::Tag(258, elements) => elements.into_array().unwrap(),
                    value => vec![value],
                };
                members
                    .iter()
                    .for_each(|member| *groups.entry(encode(member).to_vec()).or_default() += 1);
            }
        }
        _ => {}
    }
    (Vec::new(), rows.len(), groups)
}

fn until_answered(step: impl FnMut() -> Option<Page>) -> Option<Page> {
    std::iter::repeat_with(step).take(100).flatten().next()
}

/// Returns `None` if a page is not answered.
fn all_pages(query: &Query, mut page_of: impl FnMut(&Query) -> Option<Page>) -> Option<Outcome> {
    let (mut query, mut rows) = (query.clone(), Vec::new());
    loop {
        let page = page_of(&query)?;
        rows.extend(
            page.rows
                .into_iter()
                .filter_map(|(key, row)| Some((key.id().into(), row.ok()?))),
        );
        match page.last {
            Some(last) => query.continue_after(last),
            None => return Some((rows, page.count, page.groups.into_iter().collect())),
        }
    }
}

/// Answers a query from the journal and the pages, one page at a time.
fn on_disk(stored: &StoredReplica, records: &Records, query: &Query) -> Result<Option<Page>, DiskError> {
    let mut reader = DiskReader::new(store(), SMALL);
    for (key, record) in records.iter().take_while(|(key, _)| key[..] < *JOURNAL_END) {
        reader.push(key, record)?;
    }
    let journal = reader.point_reader();
    let Some(mut query) = DiskQuery::new(query.clone(), stored.driver.replica.store().hidden_until()) else {
        return Ok(None);
    };
    if let Some((from, until)) = query.range() {
        let mut range = RangeReader::new(&journal, from, until);
        let [first, upto] = range.record_keys();
        let first = records
            .range(..=first)
            .next_back()
            .map_or_default(|(key, _)| key.clone());
        let mut entries = Vec::new();
        for (key, record) in records.range(first..=upto) {
            range.push(key, record, &mut entries)?;
            if query.push(std::mem::take(&mut entries), false).is_none() {
                return Ok(None);
            } else if query.has_enough() {
                break;
            }
        }
        if !query.has_enough() {
            range.finish(&mut entries)?;
            if query.push(entries, true).is_none() {
                return Ok(None);
            }
        }
    }
    Ok(query.page(&mut |evicted| stored.read(evicted).map_or(Loaded::Pending, Loaded::Found)))
}
