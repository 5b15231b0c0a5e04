//! The commands `gossipstore files …`.

use std::{fs::File, io::Read, path::Path, process::ExitCode, time::SystemTime};

use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use gossipstore_core::{
    files::{CHUNK_BYTES, Reference},
    replica::{Operation, RowAction, Write},
    rows::RowKey,
};
use gossipstore_net::{FileWriter, Handle, StoreError};

use crate::{
    EXIT_NO_VALUE, Result,
    arguments::{FilesCommand, Place},
    json,
    member::Member,
    output::Output,
    rows,
};

/// How many chunks are fetched at the same time.
const READ_AHEAD: usize = 4;

/// The longest media type, in bytes (RFC 6838).
const TYPE_BYTES_MAX: usize = 255;

pub(crate) async fn execute(command: FilesCommand, member: &Member) -> Result<ExitCode> {
    let store = &member.store;
    match command {
        FilesCommand::Put {
            place,
            path,
            media_type,
            expiry,
        } => {
            let row = row_of(&place)?;
            if media_type.len() > TYPE_BYTES_MAX {
                return Err("--type is too long for a media type".into());
            }
            member.sync_before_write().await?;
            let value = add(store, &path, &media_type)
                .await
                .map_err(|error| format!("cannot store {}: {error}", path.display()))?;
            let operation = match row {
                Some(row) => {
                    let changes = rows::changes(store, &row, [(place.key, value)]).await?;
                    Operation::Row(row, RowAction::Upsert(changes))
                }
                None => Operation::Key(Write::Put {
                    key: place.key.into(),
                    value: value.into(),
                    context: None,
                }),
            };
            member.write_file(expiry.apply_to(operation)).await?;
        }
        FilesCommand::Get { place, path } => {
            member.sync().await?;
            let value = match row_of(&place)? {
                Some(row) => rows::get(store, &row).await?.and_then(|row| {
                    Some(
                        json::fields(&row.fields)?
                            .into_iter()
                            .find(|(name, _)| *name == place.key)?
                            .1
                            .to_vec(),
                    )
                }),
                None => store.get(&place.key).await?.map(|value| value.to_vec()),
            };
            let Some(value) = value else {
                return Ok(EXIT_NO_VALUE.into());
            };
            let file = Reference::parse(&value).ok_or_else(|| format!("the value of {} is no file", place.key))?;
            let mut output = Output::create(&path)?;
            copy_out(store, file, &mut output).await?;
            output.finish()?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns the chunks of a file in order.
pub(crate) fn chunks(
    store: &Handle,
    file: Reference,
    waits: bool,
) -> impl Stream<Item = std::result::Result<Vec<u8>, StoreError>> + Unpin {
    let read = move |chunk| async move { store.files().read(file, chunk, waits).await };
    stream::iter(0..file.chunks()).map(read).buffered(READ_AHEAD)
}

pub(crate) async fn copy_out(store: &Handle, file: Reference, output: &mut Output) -> Result<()> {
    let mut chunks = chunks(store, file, true);
    while let Some(bytes) = chunks.try_next().await? {
        output.write(&bytes)?;
    }
    Ok(())
}

pub(crate) async fn copy_in(mut source: impl Read, mut writer: FileWriter) -> Result<Reference> {
    let mut buffer = vec![0; CHUNK_BYTES];
    while let length @ 1.. = source.read(&mut buffer)? {
        writer.write(&buffer[..length]).await?;
    }
    let file = writer.finish().await?;
    writer.keep();
    Ok(file)
}

/// Stores the bytes of a file, and returns the value that refers to them.
async fn add(store: &Handle, path: &Path, media_type: &str) -> Result<Vec<u8>> {
    let source = File::open(path)?;
    let modified = source
        .metadata()?
        .modified()?
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    let writer = FileWriter::new(store.files()).map_err(|error| error.to_string())?;
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    Ok(copy_in(source, writer)
        .await?
        .encode(&name, media_type, modified.as_millis() as u64))
}

fn row_of(place: &Place) -> Result<Option<RowKey>> {
    place
        .row
        .last_chunk()
        .map(|[collection, id]| rows::row_key(collection, id))
        .transpose()
}
