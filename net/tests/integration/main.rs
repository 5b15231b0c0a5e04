//! Tests of nodes through their public API.

mod network;
mod storage;
