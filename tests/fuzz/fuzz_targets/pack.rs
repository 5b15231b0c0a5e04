//! The libFuzzer entry point of `gossipstore_fuzz::pack`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| gossipstore_fuzz::pack::run(input));
