//! Replays every file of `corpus` and `crashers` with its target, so that repaired defects stay
//! repaired and the covered code keeps working.

use std::{fs, panic, path::Path};

use gossipstore_fuzz::TARGETS;

fn replay(target: &str) {
    let (_, run) = TARGETS.iter().find(|(name, _)| *name == target).expect("a target");
    let mut failed = Vec::new();
    let mut count = 0;
    for folder in ["corpus", "crashers"] {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder).join(target);
        let Ok(files) = fs::read_dir(&folder) else { continue };
        for file in files {
            let path = file.expect("the folder is readable").path();
            let input = fs::read(&path).expect("the file is readable");
            if panic::catch_unwind(|| run(&input)).is_err() {
                failed.push(path);
            }
            count += 1;
        }
    }
    assert!(count > 0, "{target} has no corpus");
    assert!(
        failed.is_empty(),
        "of {count} inputs of {target}, these failed: {failed:#?}"
    );
}

#[test]
fn passes_all_stored_inputs_of_batch() {
    replay("batch");
}

#[test]
fn passes_all_stored_inputs_of_cache() {
    replay("cache");
}

#[test]
fn passes_all_stored_inputs_of_frame() {
    replay("frame");
}

#[test]
fn passes_all_stored_inputs_of_membership() {
    replay("membership");
}

#[test]
fn passes_all_stored_inputs_of_rows() {
    replay("rows");
}

#[test]
fn passes_all_stored_inputs_of_session() {
    replay("session");
}

#[test]
fn passes_all_stored_inputs_of_pack() {
    replay("pack");
}
