//! The libFuzzer entry point of `gossipstore_fuzz::rows`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| gossipstore_fuzz::rows::run(input));
