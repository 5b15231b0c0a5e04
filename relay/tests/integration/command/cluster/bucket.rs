//! The objects of a cluster's bucket, as its operator sees them.

use std::{
    io::{Read as _, Write as _},
    net::TcpStream,
};

use tempfile::TempDir;

use super::{Postgres, settings};

/// Returns the paths of the objects of all mailboxes.
pub(crate) fn bucket_objects(data: &TempDir) -> Vec<String> {
    let [_, (_, bucket), _] = settings(&Postgres::of(data.path()), data.path());
    let root = bucket.replace("s3:/", "/buckets");
    let mut paths = paths_below(&root);
    // The mark of the database is in no folder.
    paths.retain(|path| path[root.len() + 1..].contains('/'));
    paths
}

/// Sends a request to the file server behind the bucket, and returns the body of its answer.
pub(crate) fn send_to_bucket(method: &str, path: &str, body: &[u8]) -> Vec<u8> {
    let mut socket = TcpStream::connect(std::env::var("GOSSIPSTORE_TEST_S3_FILER").unwrap()).unwrap();
    let headers = format!("Accept: application/json\r\nContent-Length: {}", body.len());
    write!(socket, "{method} {path} HTTP/1.0\r\n{headers}\r\n\r\n").unwrap();
    socket.write_all(body).unwrap();
    let mut answer = Vec::new();
    socket.read_to_end(&mut answer).unwrap();
    let end = answer.windows(4).position(|bytes| bytes == b"\r\n\r\n").unwrap();
    answer.split_off(end + 4)
}

fn paths_below(folder: &str) -> Vec<String> {
    let listing = send_to_bucket("GET", &format!("{folder}/?limit=10000"), &[]);
    let listing: serde_json::Value = serde_json::from_slice(&listing).unwrap_or_default();
    let paths = |entry: &serde_json::Value| {
        let path = entry["FullPath"].as_str().unwrap();
        let is_folder = entry["Mode"].as_u64().unwrap() >> 31 == 1;
        if is_folder {
            paths_below(path)
        } else {
            vec![path.into()]
        }
    };
    listing["Entries"]
        .as_array()
        .into_iter()
        .flatten()
        .flat_map(paths)
        .collect()
}
