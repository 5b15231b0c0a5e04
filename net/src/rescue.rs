//! Recovering the readable part of a store that does not open.

use gossipstore_core::{
    disk::BODIES_END,
    id::StoreId,
    pack::{Rescue, Rescued},
};

use crate::{
    error::{OpenError, system_error},
    runtime::{environment::Environment, yield_now::YieldNow},
    storage::Storage,
};

/// Reads everything that is readable of a store that [`open_stored`](crate::open_stored) refuses,
/// without changing it. Returns a file for [`Handle::import`](crate::Handle::import) and a list of
/// the parts that are missing from it, or `None` if nothing is stored. `name` is the name of the
/// store on this device. The store must not be open.
///
/// # Errors
/// Fails if the storage cannot be read at all, or if the system provides no random bytes.
pub async fn rescue(name: &str, mut storage: Box<dyn Storage>) -> Result<Option<Rescued>, OpenError> {
    let seed = Environment::default()
        .random_bytes()
        .map_err(|error| system_error(&error))?;
    let mut rescue = Rescue::new(StoreId::from_name(name));
    let mut yield_now = YieldNow::default();
    let mut last: Option<Vec<u8>> = None;
    loop {
        let records = match storage.read(last.as_deref(), BODIES_END).await {
            Ok(records) => records,
            Err(error) if last.is_none() => return Err(OpenError::Unreachable(error)),
            Err(_) => {
                rescue.mark_truncated();
                break;
            }
        };
        for (key, record) in &records {
            rescue.push(key, record);
        }
        match records.into_iter().next_back() {
            Some((key, _)) => last = Some(key),
            None => break,
        }
        yield_now.wait().await;
    }
    Ok(rescue.finish(seed))
}
