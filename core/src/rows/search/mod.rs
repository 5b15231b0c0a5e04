//! Search for words in the strings and documents of rows (PROTOCOL.md, "Search").
//!
//! The engine knows neither the format of documents nor the tables of Unicode. Its caller supplies
//! the plain text of each document, and the folding of each character beyond ASCII.

mod folding;
mod matcher;
mod texts;

pub use folding::Fold;
pub(super) use matcher::Matcher;
pub use texts::{SearchTexts, bucket_of_update};
