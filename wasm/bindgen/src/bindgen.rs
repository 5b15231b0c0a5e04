//! Does the work of `wasm-bindgen --target web`. That program also contains a test runner with a
//! web server and a TLS client, and takes four times as long to compile.

use std::env;

use anyhow::{Result, bail};
use wasm_bindgen_cli_support::Bindgen;

fn main() -> Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [input, folder, name] = arguments.as_slice() else {
        bail!("usage: bindgen <wasm file> <output folder> <output name>");
    };
    Bindgen::new()
        .web(true)?
        .input_path(input)
        .out_name(name)
        .typescript(true)
        .remove_producers_section(true)
        // The callers name the wasm file themselves.
        .omit_default_module_path(true)
        .generate(folder)
}
