//! Mailboxes in the database, with their large objects in the bucket.
//!
//! Each call is one statement, so no transaction stays open while this process or the bucket is
//! slow. An object has its row before its bytes go to the bucket. So the sweep finds the objects of
//! failed uploads in the database.

use std::{
    collections::{HashMap, HashSet},
    io::{self, Read},
    ops::Range,
    sync::Arc,
    time::Duration,
};

use tokio::runtime::Handle;
use tokio_postgres::Row;

use super::{
    bucket::Bucket,
    database::{Database, Parameters, random_id},
};
use crate::storage::{
    Catalog, Name, ObjectId, Objects, Outdated, Queries, SHORT_INLINE_BYTES_MAX, Stored, Summary, Totals, Version,
};

/// A shorter object stays in the database. A bucket charges as much for a PUT as for keeping
/// 200 KB for a month.
const BUCKET_BYTES_MIN: usize = 16 * 1024;
const PUT_COST_MIN: u64 = 128 * 1024;

/// The parameters are the name, the new version, the size, the index, and the three columns of the
/// shares. `swapped` has a row if the index was replaced. Unchanged shares are left alone, because
/// even locking them would be written to the log.
macro_rules! swap {
    ($swapped:literal) => {
        concat!(
            "WITH swapped AS (", $swapped, " RETURNING name),
            new AS (SELECT * FROM unnest($5::text[], $6::bigint[], $7::boolean[]) AS new (subject, bytes, is_creator)),
            removed AS (DELETE FROM shares WHERE name = $1 AND subject <> ALL ($5) AND EXISTS (SELECT FROM swapped)),
            changed AS (
                INSERT INTO shares (name, subject, bytes, is_creator)
                SELECT swapped.name, new.* FROM swapped, new
                EXCEPT SELECT name, subject, bytes, is_creator FROM shares WHERE name = $1
                ON CONFLICT (name, subject) DO UPDATE SET bytes = excluded.bytes, is_creator = excluded.is_creator
            )
            SELECT FROM swapped"
        )
    };
}

const CREATE_INDEX: &str = swap!(
    "INSERT INTO mailboxes (name, version, bytes, index, due) VALUES ($1, $2, $3, $4, now() + interval '1 day')
    ON CONFLICT DO NOTHING"
);

const REPLACE_INDEX: &str = swap!(
    "UPDATE mailboxes SET version = $2, bytes = $3, index = $4, due = least(due, now() + interval '1 day')
    WHERE name = $1 AND version = $8"
);

/// Only a resumed import meets an existing row.
const ADD_OBJECT: &str = "
    WITH due AS (UPDATE mailboxes SET due = now() + interval '1 day' WHERE name = $1 AND due > now() + interval '1 day')
    INSERT INTO objects (name, id, bytes) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING";

/// The bucket keeps an object for another day. A PUT that is under way has ended by then, and a
/// restore of the database to an earlier hour finds its objects.
const DELETE_OBJECTS: &str = "
    WITH deleted AS (DELETE FROM objects WHERE name = $1 AND id = ANY ($2) RETURNING id, bytes IS NULL AS is_in_bucket)
    INSERT INTO garbage (name, id, due)
    SELECT $1, id, now() + interval '1 day' FROM deleted WHERE is_in_bucket ON CONFLICT DO NOTHING";

/// The columns of [`Stored`].
macro_rules! stored {
    () => {
        "coalesce(sum(bytes), 0)::bigint, coalesce(sum(bytes) FILTER (WHERE NOT is_creator), 0)::bigint,
        count(*) FILTER (WHERE is_creator)"
    };
}

const CLAIM_DUE: &str = "
    UPDATE mailboxes SET due = now() + interval '1 day'
    WHERE name = ANY (ARRAY (
        SELECT name FROM mailboxes WHERE due <= now() ORDER BY due LIMIT 32 FOR NO KEY UPDATE SKIP LOCKED
    ))
    RETURNING name";

#[derive(Debug)]
pub(super) struct PostgresStorage {
    database: Database,
    bucket: Bucket,
    runtime: Handle,
}

impl PostgresStorage {
    pub(super) fn new(database: Database, bucket: Bucket) -> Self {
        let runtime = Handle::current();
        Self {
            database,
            bucket,
            runtime,
        }
    }

    /// Deletes all other mailboxes. Blocks.
    pub(super) fn retain(&self, kept: &HashSet<Name>) -> io::Result<()> {
        let all = names(&self.query_long("SELECT name FROM mailboxes", &[])?)?;
        for name in all.into_iter().filter(|name| !kept.contains(name)) {
            self.delete(name, &self.objects(name)?)?;
            self.query("DELETE FROM mailboxes WHERE name = $1", &[&key(&name)])?;
        }
        Ok(())
    }

    fn query(&self, statement: &str, parameters: Parameters<'_>) -> io::Result<Vec<Row>> {
        self.runtime.block_on(self.database.query(statement, parameters))
    }

    fn query_long(&self, statement: &str, parameters: Parameters<'_>) -> io::Result<Vec<Row>> {
        self.runtime.block_on(self.database.query_long(statement, parameters))
    }
}

impl Objects for PostgresStorage {
    fn read_index(&self, name: Name) -> io::Result<Option<(Vec<u8>, Version)>> {
        let rows = self.query("SELECT index, version FROM mailboxes WHERE name = $1", &[&key(&name)])?;
        Ok(rows.first().map(|row| (row.get(0), Version(row.get(1)))))
    }

    fn swap_index(
        &self,
        name: Name,
        expected: Option<&Version>,
        bytes: Vec<u8>,
        summary: &Summary,
    ) -> io::Result<Version> {
        let (version, size) = (random_id()?, summary.bytes.cast_signed());
        let subjects = Vec::from_iter(summary.shares.iter().map(|share| &share.subject));
        let charges = Vec::from_iter(summary.shares.iter().map(|share| share.bytes.cast_signed()));
        let creators = Vec::from_iter(summary.shares.iter().map(|share| share.is_creator));
        let new: Parameters<'_> = &[&key(&name), &version, &size, &bytes, &subjects, &charges, &creators];
        let swapped = match expected {
            Some(Version(expected)) => self.query(REPLACE_INDEX, &[new, &[expected]].concat())?,
            None => self.query(CREATE_INDEX, new)?,
        };
        swapped.first().map(|_| Version(version)).ok_or(Outdated.into())
    }

    fn put(&self, name: Name, id: ObjectId, bytes: Vec<u8>) -> io::Result<()> {
        let short = (bytes.len() < BUCKET_BYTES_MIN).then_some(&bytes);
        match self.query(ADD_OBJECT, &[&key(&name), &&id.0[..], &short]) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(Outdated.into()),
            Ok(_) if short.is_none() => self.runtime.block_on(self.bucket.put(name, id, bytes)),
            added => added.map(drop),
        }
    }

    fn open(&self, name: Name, id: ObjectId, range: Range<u64>) -> io::Result<Option<Box<dyn Read + Send>>> {
        let read = "SELECT bytes FROM objects WHERE name = $1 AND id = $2";
        match self
            .query(read, &[&key(&name), &&id.0[..]])?
            .first()
            .map(|row| row.get::<_, Option<Vec<u8>>>(0))
        {
            None => Ok(None),
            Some(None) => self.bucket.open(name, id, range),
            Some(Some(bytes)) => {
                let mut bytes = io::Cursor::new(bytes);
                bytes.set_position(range.start);
                Ok(Some(Box::new(bytes.take(range.end - range.start))))
            }
        }
    }

    fn delete(&self, name: Name, ids: &[ObjectId]) -> io::Result<()> {
        let ids = Vec::from_iter(ids.iter().map(|id| &id.0[..]));
        self.query_long(DELETE_OBJECTS, &[&key(&name), &ids]).map(drop)
    }

    fn objects(&self, name: Name) -> io::Result<Vec<ObjectId>> {
        let rows = self.query("SELECT id FROM objects WHERE name = $1", &[&key(&name)])?;
        rows.iter().map(|row| array(row, 0).map(ObjectId)).collect()
    }

    fn missing(&self, name: Name) -> io::Result<Vec<ObjectId>> {
        let rows = self.query(
            "SELECT id FROM objects WHERE name = $1 AND bytes IS NULL",
            &[&key(&name)],
        )?;
        let mut ids = (rows.iter().map(|row| array(row, 0).map(ObjectId))).collect::<io::Result<Vec<_>>>()?;
        // A listing costs as much as a PUT.
        if !ids.is_empty() {
            let stored = self.runtime.block_on(self.bucket.list(name))?;
            ids.retain(|id| !stored.contains(id));
        }
        Ok(ids)
    }

    fn retire(&self, name: Name, Version(empty): &Version) -> io::Result<()> {
        match self.query(
            "DELETE FROM mailboxes WHERE name = $1 AND version = $2",
            &[&key(&name), empty],
        ) {
            // Another process has added an object meanwhile. The next sweep decides about it.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            deleted => deleted.map(drop),
        }
    }

    fn read_record(&self) -> io::Result<Option<Vec<u8>>> {
        Ok(self
            .query("SELECT record FROM relay", &[])?
            .first()
            .and_then(|row| row.get(0)))
    }

    fn write_record(&self, bytes: Vec<u8>) -> io::Result<()> {
        self.query("UPDATE relay SET record = $1", &[&bytes]).map(drop)
    }

    /// The bucket bills each PUT, and keeps an object for a day after it was replaced.
    fn cost_of_put(&self, length: usize) -> u64 {
        match length < BUCKET_BYTES_MIN {
            true => 0,
            false => PUT_COST_MIN.max(length as u64),
        }
    }

    fn inline_bytes_max(&self) -> usize {
        SHORT_INLINE_BYTES_MAX
    }

    fn catalog(self: Arc<Self>) -> Catalog {
        Catalog::Queries(self)
    }
}

impl Queries for PostgresStorage {
    fn usage(&self, subject: &str) -> io::Result<(Stored, Totals)> {
        let read = concat!(
            "SELECT * FROM (SELECT ",
            stored!(),
            " FROM shares WHERE subject = $1) AS stored,
            (SELECT sum(mailboxes)::bigint, sum(bytes)::bigint FROM totals) AS totals"
        );
        let rows = self.query(read, &[&subject])?;
        let row = rows.first().ok_or(io::ErrorKind::InvalidData)?;
        let totals = Totals {
            mailboxes: count(row, 3),
            bytes: count(row, 4),
        };
        Ok((stored(row), totals))
    }

    fn subjects(&self, only: Option<&str>) -> io::Result<HashMap<Arc<str>, Stored>> {
        let rows = match only {
            Some(only) => self.query(
                concat!(
                    "SELECT ",
                    stored!(),
                    ", subject FROM shares WHERE subject = $1 GROUP BY subject"
                ),
                &[&only],
            )?,
            None => self.query_long(
                concat!("SELECT ", stored!(), ", subject FROM shares GROUP BY subject"),
                &[],
            )?,
        };
        let subjects = rows.iter().map(|row| (row.get::<_, &str>(3).into(), stored(row)));
        Ok(subjects.filter(|(_, stored)| *stored != Stored::default()).collect())
    }

    fn mailboxes(&self) -> io::Result<Vec<Name>> {
        names(&self.query_long("SELECT name FROM mailboxes WHERE bytes > 0", &[])?)
    }

    fn mailboxes_of(&self, subject: &str) -> io::Result<Vec<Name>> {
        names(&self.query_long("SELECT name FROM shares WHERE subject = $1", &[&subject])?)
    }

    fn claim_due(&self) -> io::Result<Vec<Name>> {
        names(&self.query(CLAIM_DUE, &[])?)
    }

    fn postpone(&self, name: Name, Version(version): &Version, time: Duration) -> io::Result<()> {
        let postpone = "UPDATE mailboxes SET due = now() + make_interval(secs => $3) WHERE name = $1 AND version = $2";
        self.query(postpone, &[&key(&name), version, &time.as_secs_f64()])
            .map(drop)
    }
}

/// Returns a column of bytes that has a fixed length.
pub(super) fn array<const N: usize>(row: &Row, column: usize) -> io::Result<[u8; N]> {
    row.get::<_, &[u8]>(column).try_into().map_err(io::Error::other)
}

fn key(name: &Name) -> &[u8] {
    name.as_bytes()
}

fn names(rows: &[Row]) -> io::Result<Vec<Name>> {
    rows.iter().map(|row| array(row, 0).map(Name::from_bytes)).collect()
}

fn stored(row: &Row) -> Stored {
    Stored {
        bytes: count(row, 0),
        guest_bytes: count(row, 1),
        mailboxes: count(row, 2),
    }
}

fn count(row: &Row, column: usize) -> u64 {
    row.get::<_, i64>(column).max(0).cast_unsigned()
}
