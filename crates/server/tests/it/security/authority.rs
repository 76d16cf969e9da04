//! An operator's own certificate authority, run with `openssl`.

use std::path::{Path, PathBuf};
use std::process::Command;

pub struct Authority {
    dir: PathBuf,
    /// Its certificate, in PEM.
    pub pem: String,
}

/// A certificate and its key, in PEM.
pub struct Issued {
    pub certificate: String,
    pub key: String,
}

fn openssl(dir: &Path, words: &str) {
    let request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2";
    let mut command = Command::new("openssl");
    let output = command
        .current_dir(dir)
        .args(request.split(' ').chain(words.split(' ')))
        .output();
    let output = output.expect("openssl starts");
    assert!(output.status.success(), "{output:?}");
}

impl Authority {
    pub fn new(below: &Path, name: &str) -> Self {
        let dir = below.join(name);
        std::fs::create_dir(&dir).expect("made");
        openssl(&dir, &format!("-subj /CN={name} -keyout ca.key -out ca.pem"));
        let pem = std::fs::read_to_string(dir.join("ca.pem")).expect("written");
        Self { dir, pem }
    }

    pub fn issue(&self, name: &str) -> Issued {
        let extensions = format!("-addext subjectAltName=DNS:{name} -addext basicConstraints=CA:FALSE");
        openssl(
            &self.dir,
            &format!("-CA ca.pem -CAkey ca.key -subj /CN={name} {extensions} -keyout key -out cert"),
        );
        let [certificate, key] =
            ["cert", "key"].map(|file| std::fs::read_to_string(self.dir.join(file)).expect("made"));
        Issued { certificate, key }
    }
}
