//! The folding of characters for searches.

use gossipstore_core::rows::Fold;
use wasm_bindgen::prelude::*;

/// It uses the tables of Unicode that each JavaScript engine has.
pub(crate) const FOLD: Fold = Fold(fold_character);

#[wasm_bindgen]
extern "C" {
    /// `wasm/ts/hosts/engine/fold.ts`, which the package hands to the bindings.
    #[wasm_bindgen(js_name = foldCharacter)]
    fn fold_character(character: char) -> String;
}
