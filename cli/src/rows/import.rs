//! The command `gossipstore rows import`.
//!
//! It reads and checks the whole input before it writes a row. Meanwhile the rows wait in a
//! temporary file without a name, so that memory does not grow with their values.

use std::{
    cell::Cell,
    collections::HashMap,
    fmt,
    fs::File,
    io::{self, BufRead, BufReader, BufWriter, Read, Seek as _, Write as _},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use gossipstore_core::replica::{NewRow, Operation, RowAction, WriteBatch};
use gossipstore_net::Handle;
use serde::de::{self, Deserializer as _};
use serde_json::{Value as Json, json, value::RawValue};

use crate::{Result, json, member::Member, rows, terminal};

/// The most rows and bytes of one transaction. The last row may exceed the bytes.
const SLICE_ROWS: usize = 1_000;
const SLICE_BYTES: usize = 1024 * 1024;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

const FORMATS: &str = "it takes JSON Lines or a JSON array of objects, in UTF-8";

/// The checked rows, each as the length of its id, its id, the length of its fields, and those.
struct Spool {
    file: BufReader<File>,
    /// The line in which each row ends.
    lines: Vec<usize>,
}

/// Takes the rows of the input.
struct Checker<'a> {
    file: BufWriter<File>,
    lines: Vec<usize>,
    line_by_id: HashMap<String, usize>,
    line: &'a Cell<usize>,
}

/// Counts the lines that the parser has read.
struct LineCounter<'a, R> {
    input: R,
    line: &'a Cell<usize>,
}

pub(crate) async fn run(member: &Member, collection: &str, path: PathBuf) -> Result<()> {
    let checked = tokio::task::spawn_blocking(move || check(&path)).await?;
    let mut spool = checked.map_err(|error| format!("nothing was imported; {error}"))?;
    member.sync_before_write().await?;
    let (total, mut done, mut inserted) = (spool.lines.len(), 0, 0);
    let mut reported_at = Instant::now();
    while done < total {
        let slice = spool.read_slice(total - done)?;
        // A slice is one transaction. If it is refused, single rows show which one is the cause.
        if let Ok(count) = write(&member.store, collection, &slice).await {
            inserted += count;
        } else {
            for (at, row) in (done..).zip(slice.chunks(1)) {
                inserted += write(&member.store, collection, row).await.map_err(|error| {
                    let line = spool.lines[at];
                    format!("only the first {at} of {total} rows were imported; line {line}: {error}")
                })?;
            }
        }
        done += slice.len();
        if reported_at.elapsed() >= PROGRESS_INTERVAL {
            terminal::log(format!("{done} of {total} rows"));
            reported_at = Instant::now();
        }
    }
    member.sync_after_write().await?;
    Ok(terminal::print(
        json!({ "inserted": inserted, "existing": total - inserted }),
    )?)
}

/// Inserts the missing rows, and sets the fields of the others. Returns how many were missing.
async fn write(store: &Handle, collection: &str, slice: &[(String, Vec<u8>)]) -> Result<usize> {
    let (mut operations, mut inserted) = (Vec::new(), 0);
    for (id, fields) in slice {
        let key = rows::row_key(collection, id)?;
        let action = match rows::get(store, &key).await? {
            Some(row) => {
                let fields = json::fields(fields).ok_or("a field is not a value of the package")?;
                let fields = fields.into_iter().map(|(name, value)| (name.into(), value.into()));
                RowAction::Upsert(rows::changes_to(Some(&row), fields)?)
            }
            None => {
                inserted += 1;
                RowAction::Insert(NewRow {
                    fields: fields[..].into(),
                    updates: Vec::new(),
                    if_missing: false,
                })
            }
        };
        operations.push(Operation::Row(key, action));
    }
    store.write(WriteBatch::atomic(operations)).await?;
    Ok(inserted)
}

fn check(path: &Path) -> std::result::Result<Spool, String> {
    let in_file = |error: io::Error| format!("{}: {error}", path.display());
    let in_spool = |error: io::Error| format!("cannot use a temporary file: {error}");
    let mut input = BufReader::<Box<dyn Read>>::new(match path == "-" {
        true => Box::new(io::stdin()),
        false => Box::new(File::open(path).map_err(in_file)?),
    });
    let line = Cell::new(1);
    let is_array = skip_to_first_token(&mut input, &line).map_err(in_file)? == Some(b'[');
    let mut checker = Checker {
        file: BufWriter::new(tempfile::tempfile().map_err(in_spool)?),
        lines: Vec::new(),
        line_by_id: HashMap::new(),
        line: &line,
    };
    let mut parser = serde_json::Deserializer::from_reader(LineCounter { input, line: &line });
    let parsed = match is_array {
        true => parser.deserialize_seq(&mut checker).and_then(|()| parser.end()),
        false => parser
            .into_iter()
            .try_for_each(|row| checker.add(&row?).map_err(de::Error::custom)),
    };
    parsed.map_err(|error| {
        // The parser's own position lacks the lines before the first token.
        let text = error.to_string();
        let reason = text.rsplit_once(" at line ").map_or(&*text, |(reason, _)| reason);
        let remedy = if error.is_data() {
            String::new()
        } else {
            format!("; {FORMATS}")
        };
        format!("line {}: {reason}{remedy}", line.get())
    })?;
    let mut file = checker
        .file
        .into_inner()
        .map_err(|error| in_spool(error.into_error()))?;
    file.rewind().map_err(in_spool)?;
    Ok(Spool {
        file: BufReader::new(file),
        lines: checker.lines,
    })
}

/// Skips a byte-order mark and white space, and returns the next byte.
fn skip_to_first_token(input: &mut impl BufRead, line: &Cell<usize>) -> io::Result<Option<u8>> {
    if input.fill_buf()?.starts_with("\u{feff}".as_bytes()) {
        input.consume("\u{feff}".len());
    }
    loop {
        match input.fill_buf()?.first() {
            Some(byte) if byte.is_ascii_whitespace() => line.update(|line| line + usize::from(*byte == b'\n')),
            other => return Ok(other.copied()),
        }
        input.consume(1);
    }
}

impl Checker<'_> {
    #[expect(clippy::borrowed_box, reason = "the parser's iterator infers its item from this")]
    fn add(&mut self, text: &Box<RawValue>) -> std::result::Result<(), String> {
        let Json::Object(mut row) = json::parse(text.get())? else {
            return Err(format!("this is no row; {FORMATS}"));
        };
        let Some(Json::String(id)) = row.remove("id").filter(|id| id != "") else {
            return Err("each row needs an \"id\" that is a text, and not empty".into());
        };
        rows::remove_printed_properties(&mut row)?;
        if let Some(earlier) = self.line_by_id.insert(id.clone(), self.line.get()) {
            return Err(format!("line {earlier} has the id {id:?}, too"));
        }
        let fields = rows::encode(&row)?;
        for bytes in [id.as_bytes(), &json::encode_fields(fields)] {
            let written = self
                .file
                .write_all(&bytes.len().to_le_bytes())
                .and_then(|()| self.file.write_all(bytes));
            written.map_err(|error| format!("cannot use a temporary file: {error}"))?;
        }
        self.lines.push(self.line.get());
        Ok(())
    }
}

impl<'de> de::Visitor<'de> for &mut Checker<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array of rows")
    }

    fn visit_seq<A: de::SeqAccess<'de>>(self, mut rows: A) -> std::result::Result<(), A::Error> {
        while let Some(row) = rows.next_element()? {
            self.add(&row).map_err(de::Error::custom)?;
        }
        Ok(())
    }
}

impl Spool {
    fn read_slice(&mut self, rows_left: usize) -> Result<Vec<(String, Vec<u8>)>> {
        let (mut slice, mut bytes) = (Vec::new(), 0);
        while slice.len() < rows_left.min(SLICE_ROWS) && bytes < SLICE_BYTES {
            let (id, fields) = (String::from_utf8(self.read_bytes()?)?, self.read_bytes()?);
            bytes += fields.len();
            slice.push((id, fields));
        }
        Ok(slice)
    }

    fn read_bytes(&mut self) -> io::Result<Vec<u8>> {
        let mut length = [0; size_of::<usize>()];
        self.file.read_exact(&mut length)?;
        let mut bytes = vec![0; usize::from_le_bytes(length)];
        self.file.read_exact(&mut bytes).map(|()| bytes)
    }
}

impl<R: Read> Read for LineCounter<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        let breaks = buffer[..count].iter().filter(|byte| **byte == b'\n').count();
        self.line.update(|line| line + breaks);
        Ok(count)
    }
}
