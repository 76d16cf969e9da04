//! The container image: `torc` and what it needs of this machine's Debian packages, in one layer.
//!
//! The archive is an OCI image layout. It also has the `manifest.json` that older engines want for `docker load`.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use super::{Release, SUMMARY, VERSION, architecture, licences, read, stage};

const ARCHIVE: &str = "torc-image.tar";
/// No registry can be meant by this name.
const NAME: &str = "localhost/torc:latest";
const USER: u32 = 65_532;
const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";

/// Makes the image, and returns its file name.
pub fn make(release: &Release) -> anyhow::Result<String> {
    let layout = release.scratch.join("image");
    let file = release.scratch.join("layer.tar");
    make_layer(release, &file)?;
    let configuration = configuration(release, &sha256(&file)?)?;
    stage::gzip(&file)?;
    let layer = fs::read(file.with_extension("tar.gz"))?;
    let layer = add_blob(&layout, "application/vnd.oci.image.layer.v1.tar+gzip", &layer)?;
    let configuration = configuration.to_string().into_bytes();
    let configuration = add_blob(&layout, "application/vnd.oci.image.config.v1+json", &configuration)?;
    let manifest = json!({"schemaVersion": 2, "mediaType": MANIFEST, "config": configuration, "layers": [layer]});
    let mut manifest = add_blob(&layout, MANIFEST, manifest.to_string().as_bytes())?;
    manifest["annotations"] = json!({"io.containerd.image.name": NAME, "org.opencontainers.image.ref.name": NAME});

    let path = |blob: &Value| {
        format!(
            "blobs/{}",
            blob["digest"].as_str().unwrap_or_default().replace(':', "/")
        )
    };
    let for_docker = json!([{"Config": path(&configuration), "RepoTags": [NAME], "Layers": [path(&layer)]}]);
    for (name, content) in [
        ("oci-layout", json!({"imageLayoutVersion": "1.0.0"})),
        ("index.json", json!({"schemaVersion": 2, "manifests": [manifest]})),
        ("manifest.json", for_docker),
    ] {
        stage::write(&layout.join(name), content.to_string())?;
    }
    let names = ["oci-layout", "index.json", "manifest.json", "blobs"];
    stage::tar(
        &release.output.join(ARCHIVE),
        &layout,
        &names,
        0,
        stage::PUBLIC,
        &release.date,
    )?;
    Ok(ARCHIVE.to_owned())
}

fn configuration(release: &Release, layer_sha256: &str) -> anyhow::Result<Value> {
    let created = release.date_as("+%FT%TZ")?;
    Ok(json!({
        "created": created,
        "os": "linux",
        "architecture": architecture()?,
        "rootfs": {"type": "layers", "diff_ids": [format!("sha256:{layer_sha256}")]},
        "history": [{"created": created, "created_by": "cargo xtask dist"}],
        "config": {
            "User": format!("{USER}:{USER}"),
            "Entrypoint": ["/usr/bin/torc"],
            "Cmd": ["serve"],
            "Env": [
                "PATH=/usr/bin",
                "TORC_HOST=0.0.0.0",
                "TORC_DIR=/var/lib/torc",
                "TORC_ADDR=unix:/var/lib/torc/admin.sock",
            ],
            "ExposedPorts": {"7001/tcp": {}, "7002/tcp": {}, "7003/tcp": {}, "7004/tcp": {}},
            "Volumes": {"/var/lib/torc": {}},
            "Labels": {
                "org.opencontainers.image.title": "Torc",
                "org.opencontainers.image.description": SUMMARY,
                "org.opencontainers.image.version": VERSION,
                "org.opencontainers.image.licenses": env!("CARGO_PKG_LICENSE"),
            },
        },
    }))
}

fn make_layer(release: &Release, archive: &Path) -> anyhow::Result<()> {
    let top = release.scratch.join("layer");
    for file in ["bin/torc", licences::PATH] {
        stage::copy(&release.common.join(file), &top.join("usr").join(file))?;
    }
    stage::copy(&release.root.join("LICENSE"), &top.join("usr/share/doc/torc/LICENSE"))?;
    let passwd = format!("root:x:0:0::/:/nonexistent\ntorc:x:{USER}:{USER}::/var/lib/torc:/nonexistent\n");
    stage::write(&top.join("etc/passwd"), passwd)?;
    stage::write(&top.join("etc/group"), format!("root:x:0:\ntorc:x:{USER}:\n"))?;
    stage::write(&top.join("etc/nsswitch.conf"), "hosts: files dns\n")?;
    stage::write(&top.join("etc/ssl/certs/ca-certificates.crt"), root_certificates()?)?;

    let mut packages = BTreeSet::from(["ca-certificates".to_owned()]);
    for library in libraries(&list_libraries(&top.join("usr/bin/torc"))?)? {
        take(&top, library)?;
        packages.insert(package_of(library)?);
    }
    // Scanners for vulnerabilities read the system's name and the records of its packages.
    take(&top, "/etc/os-release")?;
    for package in packages {
        let name = package.split(':').next().unwrap_or_default();
        let record = read(Command::new("dpkg-query").args(["--status", &package]))?;
        stage::write(&top.join("var/lib/dpkg/status.d").join(name), record + "\n")?;
        take(&top, &format!("/usr/share/doc/{name}/copyright"))?;
    }
    let texts = "usr/share/common-licenses";
    stage::copy_folder(&Path::new("/").join(texts), &top.join(texts))?;

    stage::tar(archive, &top, &["."], 0, stage::PUBLIC, &release.date)?;
    for (folder, owner, mode) in [("./tmp", 0, "=1777"), ("./var/lib/torc", USER, "=700")] {
        fs::create_dir(top.join(folder))?;
        stage::tar(archive, &top, &[folder], owner, mode, &release.date)?;
    }
    Ok(())
}

/// Copies a file of this machine to the same place below `top`.
fn take(top: &Path, path: &str) -> anyhow::Result<()> {
    stage::copy(Path::new(path), &top.join(path.trim_start_matches('/')))
}

/// Lists a program's libraries as `ldd` does, but from the loader's default folders, which are all that it searches in
/// the image. This machine's cache or `LD_LIBRARY_PATH` may name others, such as those of a newer GCC.
fn list_libraries(program: &Path) -> anyhow::Result<String> {
    let listing = read(Command::new("ldd").arg(program))?;
    let mut first_words = listing.lines().filter_map(|line| line.split_whitespace().next());
    let loader = first_words.find(|word| word.starts_with('/'));
    let mut list = Command::new(loader.with_context(|| format!("`ldd` names no loader:\n{listing}"))?);
    read(list.env_clear().args(["--inhibit-cache", "--list"]).arg(program))
}

/// The files that such a listing names.
fn libraries(listing: &str) -> anyhow::Result<Vec<&str>> {
    ensure!(!listing.contains("not found"), "`torc` lacks a library:\n{listing}");
    Ok(listing
        .split_whitespace()
        .filter(|word| word.starts_with('/'))
        .collect())
}

/// The package that has a library, as `name:architecture`.
fn package_of(library: &str) -> anyhow::Result<String> {
    // dpkg knows the file itself, not links to it, and either with `/usr` or without.
    let file = fs::canonicalize(library)?;
    let pattern = format!("*{}", file.to_string_lossy().trim_start_matches("/usr"));
    let owner = read(Command::new("dpkg-query").args(["--search", &pattern]));
    let owner = owner.with_context(|| format!("{library} is of no package, so its licence is unknown"))?;
    Ok(owner.split(": ").next().unwrap_or_default().to_owned())
}

/// The root certificates of Debian's package. This machine's own bundle may hold private authorities too.
fn root_certificates() -> anyhow::Result<String> {
    let files = read(Command::new("dpkg-query").args(["--listfiles", "ca-certificates"]))?;
    let mut bundle = String::new();
    let is_root = |file: &&str| file.starts_with("/usr/share/ca-certificates/") && file.ends_with(".crt");
    for file in files.lines().filter(is_root) {
        bundle += fs::read_to_string(file).with_context(|| file.to_owned())?.trim_end();
        bundle.push('\n');
    }
    ensure!(!bundle.is_empty(), "the package ca-certificates has no certificates");
    Ok(bundle)
}

/// Stores bytes under their digest, and gives their descriptor.
fn add_blob(layout: &Path, media_type: &str, bytes: &[u8]) -> anyhow::Result<Value> {
    let file = layout.join("blobs/sha256/new");
    stage::write(&file, bytes)?;
    let digest = sha256(&file)?;
    fs::rename(&file, file.with_file_name(&digest))?;
    Ok(json!({"mediaType": media_type, "digest": format!("sha256:{digest}"), "size": bytes.len()}))
}

fn sha256(file: &Path) -> anyhow::Result<String> {
    let line = read(Command::new("sha256sum").arg("--zero").arg(file))?;
    Ok(line.chars().take_while(char::is_ascii_hexdigit).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_loader_counts_as_a_library_and_a_missing_one_is_an_error() {
        let listing = "\tlinux-vdso.so.1 (0x1)\n\tlibc.so.6 => /lib/libc.so.6 (0x2)\n\t/lib64/ld.so.2 (0x3)";
        assert_eq!(libraries(listing).expect("found"), ["/lib/libc.so.6", "/lib64/ld.so.2"]);
        assert!(libraries("\tlibm.so.6 => not found").is_err());
    }
}
