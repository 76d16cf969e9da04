//! The tarball: one folder, whose `bin` and `share` can be copied to `/usr/local`.

use super::{Release, VERSION, architecture, stage};

/// Makes the tarball, and returns its file name.
pub fn make(release: &Release) -> anyhow::Result<String> {
    let name = format!("torc-{VERSION}-{}-{}", std::env::consts::OS, architecture()?);
    let top = release.scratch.join(&name);
    stage::copy_folder(&release.common, &top)?;
    let documents = top.join("share/doc/torc");
    for file in ["LICENSE", "README.md", "CHANGELOG.md"] {
        stage::copy(&release.root.join(file), &documents.join(file))?;
    }
    stage::copy_folder(&release.root.join("docs"), &documents.join("docs"))?;
    let archive = release.output.join(format!("{name}.tar"));
    stage::tar(&archive, &release.scratch, &[&name], 0, stage::PUBLIC, &release.date)?;
    stage::gzip(&archive)?;
    Ok(format!("{name}.tar.gz"))
}
