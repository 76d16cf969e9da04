//! The Debian package, from the files in `deploy/debian`.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::{Release, SUMMARY, VERSION, architecture, licences, read, stage};

/// Debian demands an address, and the project has none.
const MAINTAINER: &str = "Torc maintainers <maintainers@torc.invalid>";

/// Makes the package, and returns its file name.
pub fn make(release: &Release) -> anyhow::Result<String> {
    let top = release.scratch.join("deb");
    stage_files(release, &top.join("usr"))?;
    stage_control(release, &top)?;
    read(Command::new("chmod").args(["--recursive", stage::PUBLIC]).arg(&top))?;
    let name = format!("torc_{}_{}.deb", version(), architecture()?);
    let mut build = Command::new("dpkg-deb");
    // Ubuntu's default is zstd, which not every dpkg reads.
    build.args(["--root-owner-group", "-Zgzip", "--build"]);
    // dpkg-deb lowers later dates to this one.
    build.env("SOURCE_DATE_EPOCH", &release.date);
    read(build.arg(&top).arg(release.output.join(&name)))?;
    Ok(name)
}

/// For dpkg, only a `~` sorts `1.0.0-rc.1` before `1.0.0`.
fn version() -> String {
    VERSION.replace('-', "~")
}

fn stage_files(release: &Release, usr: &Path) -> anyhow::Result<()> {
    stage::copy_folder(&release.common, usr)?;
    let zsh = usr.join("share/zsh");
    fs::rename(zsh.join("site-functions"), zsh.join("vendor-completions"))?;
    for (from, to) in [
        ("deploy/torc.service", "lib/systemd/system/torc.service"),
        ("deploy/debian/copyright", "share/doc/torc/copyright"),
        ("deploy/debian/lintian-overrides", "share/lintian/overrides/torc"),
        ("CHANGELOG.md", "share/doc/torc/NEWS"),
    ] {
        stage::copy(&release.root.join(from), &usr.join(to))?;
    }
    let changelog = format!(
        "torc ({}) stable; urgency=medium\n\n  * NEWS.gz lists the changes.\n\n -- {MAINTAINER}  {}\n",
        version(),
        release.date_as("--rfc-email")?
    );
    stage::write(&usr.join("share/doc/torc/changelog"), changelog)?;
    let documents = ["share/doc/torc/changelog", "share/doc/torc/NEWS", licences::PATH].map(|path| usr.join(path));
    let manuals = stage::files(&usr.join("share/man"))?;
    manuals.iter().chain(&documents).try_for_each(|file| stage::gzip(file))
}

fn stage_control(release: &Release, top: &Path) -> anyhow::Result<()> {
    let from = release.root.join("deploy/debian");
    let to = top.join("DEBIAN");
    let mut sums = Command::new("md5sum");
    let mut kibibytes = 0;
    for file in stage::files(top)? {
        kibibytes += file.metadata()?.len().div_ceil(1_024);
        sums.arg(file.strip_prefix(top)?);
    }
    stage::write(&to.join("md5sums"), read(sums.current_dir(top))? + "\n")?;
    let mut control = fs::read_to_string(from.join("control"))?;
    for (name, value) in [
        ("@VERSION@", version().as_str()),
        ("@ARCHITECTURE@", architecture()?),
        ("@MAINTAINER@", MAINTAINER),
        ("@SIZE@", &kibibytes.to_string()),
        ("@SUMMARY@", SUMMARY),
    ] {
        control = control.replace(name, value);
    }
    stage::write(&to.join("control"), control)?;
    for script in ["postinst", "prerm", "postrm"] {
        stage::copy(&from.join(script), &to.join(script))?;
    }
    Ok(())
}
