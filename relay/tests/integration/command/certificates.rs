//! A private certificate authority, by the program `openssl`.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// Its folder has `ca.pem`.
pub(super) struct Authority(PathBuf);

impl Authority {
    pub(super) fn new(folder: &Path) -> Self {
        fs::create_dir_all(folder).unwrap();
        let authority = Self(folder.into());
        authority.request("ca", "authority", "");
        authority
    }

    /// Writes `<file>.pem` and `<file>.key`, for a host or a user.
    pub(super) fn issue(&self, file: &str, name: &str) {
        let extensions = format!("-addext subjectAltName=DNS:{name} -addext basicConstraints=CA:false");
        self.request(file, name, &format!("-CA ca.pem -CAkey ca.key {extensions}"));
    }

    fn request(&self, file: &str, name: &str, more: &str) {
        let key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc";
        let arguments = format!("req -x509 {key} -subj /CN={name} -keyout {file}.key -out {file}.pem {more}");
        let mut openssl = Command::new("openssl");
        let output = openssl.args(arguments.split_whitespace()).current_dir(&self.0).output();
        assert!(
            output.as_ref().is_ok_and(|output| output.status.success()),
            "{output:?}"
        );
    }
}
