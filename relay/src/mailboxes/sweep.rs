//! Visits all mailboxes after the start and once an hour: measures them, deletes expired data, and
//! announces them to the cluster.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Weak,
    time::{Duration, SystemTime},
};

use tokio::runtime::Handle;

use super::{
    Shared,
    files::{Files, GARBAGE_RETENTION},
    mailbox::{ERASED_EXTENSION, Mailbox},
    name::Name,
};

/// Interval between two sweeps.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60 * 60);

/// Sweeps until the relay stops.
pub(super) async fn run(shared: Weak<Shared>) {
    let mut next = tokio::time::interval(SWEEP_INTERVAL);
    while shared.strong_count() > 0 {
        next.tick().await;
        let shared = shared.clone();
        // This fails only if the runtime stops.
        let _ = tokio::task::spawn_blocking(move || sweep(&shared)).await;
    }
}

/// Sweeps all mailboxes, one at a time. Returns `None` if the relay stops in the meantime.
fn sweep(shared: &Weak<Shared>) -> Option<()> {
    let started = SystemTime::now();
    let root = shared.upgrade()?.root.clone();
    for folder in folders(&root).flat_map(|outer| folders(&outer)) {
        let shared = shared.upgrade()?;
        let _permit = Handle::current().block_on(shared.disk.acquire()).ok()?;
        match sweep_one(&shared, &folder, started) {
            // The mailbox was deleted meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => tracing::warn!(%error, folder = %folder.display(), "cannot read a mailbox"),
            Ok(()) => {}
        }
    }
    let elapsed = started.elapsed().unwrap_or_default();
    tracing::debug!(
        bytes = shared.upgrade()?.sizes.total(),
        ?elapsed,
        "measured all mailboxes"
    );
    Some(())
}

/// Measures a mailbox, or deletes it if it is empty or expired.
fn sweep_one(shared: &Shared, folder: &Path, now: SystemTime) -> io::Result<()> {
    let Some(name) = Name::from_folder(folder) else {
        // The relay was killed while it deleted this mailbox.
        return match folder.extension() {
            Some(extension) if extension == ERASED_EXTENSION => fs::remove_dir_all(folder),
            _ => Ok(()),
        };
    };
    // A request that holds the lock measures the mailbox itself.
    let Some(_lock) = shared.locks.try_lock(name) else {
        return Ok(());
    };
    // Read this first, because the deletion of old files counts as a visit.
    let visited = fs::metadata(folder)?.modified()?;
    let mailbox = Mailbox::open(folder.to_owned(), now)?;
    let is_expired = now
        .duration_since(visited)
        .is_ok_and(|age| age > shared.options.retention);
    let files = Files::of(folder).collect_garbage(now - GARBAGE_RETENTION)?;
    let [packs, files] = if is_expired { [0; 2] } else { [mailbox.size(), files] };
    if packs + files == 0 {
        shared.logs.forget(name);
        mailbox.delete()?;
    } else if let (Some(cluster), Some(locator)) = (&shared.cluster, mailbox.locator()) {
        cluster.announce(locator);
    }
    shared.sizes.set_packs(name, packs, &shared.metrics);
    shared.sizes.set_files(name, files, &shared.metrics);
    Ok(())
}

/// Returns the folders inside a folder, or none if it cannot be read.
fn folders(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    folders.map(|entry| entry.path())
}
