//! Container images, as archives in the format of `docker save`. They have programs with their libraries, but no shell and no `tar`.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;
use conclave_e2e::process::{output_of, run};
use serde_json::{Value, json};

/// The chart's default image.
const CONCLAVE: &str = concat!("registry.invalid/conclave:", env!("CARGO_PKG_VERSION"));

/// An image with curl. Its own command sleeps, so it also serves as the sandbox of each pod.
pub(super) const CURL: &str = "registry.invalid/curl:1";

/// Files of this machine, by their paths in an image.
type Files = BTreeMap<String, PathBuf>;

/// Writes the image of `packaging/Dockerfile` with the program under test, and [`CURL`]. Returns their archives.
pub(super) fn build(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let file = fs::read_to_string("packaging/Dockerfile").context("run this command in the root of the repository")?;
    let stage = file.rsplit("\nFROM ").next().unwrap_or_default();
    let lines = |word: &'static str| stage.lines().filter_map(move |line| line.strip_prefix(word));
    let last = |word| lines(word).next_back().with_context(|| format!("the Dockerfile has no {word}"));
    let settings = json!({
        "Entrypoint": serde_json::from_str::<Value>(last("ENTRYPOINT ")?)?,
        "Cmd": serde_json::from_str::<Value>(last("CMD ")?)?,
        "Env": lines("ENV ").flat_map(str::split_whitespace).collect::<Vec<_>>(),
        "User": last("USER ")?,
    });
    let mut files = program("conclave", &conclave_e2e::binary())?;
    if stage.contains("ca-certificates") {
        let roots = "/etc/ssl/certs/ca-certificates.crt";
        files.insert(roots.to_owned(), roots.into());
    }
    let conclave = archive(&folder.join("conclave"), CONCLAVE, &files, &settings)?;

    let mut files = program("curl", Path::new("/usr/bin/curl"))?;
    files.extend(program("sleep", Path::new("/usr/bin/sleep"))?);
    let settings = json!({ "Entrypoint": ["/usr/local/bin/sleep", "infinity"], "User": "1000" });
    Ok(vec![conclave, archive(&folder.join("curl"), CURL, &files, &settings)?])
}

/// A program and its libraries. For a static one, ldd fails and names none.
fn program(name: &str, source: &Path) -> anyhow::Result<Files> {
    let listing = run(Command::new("ldd").arg(source), "")?.output;
    let libraries = listing.split_whitespace().filter(|word| word.starts_with('/'));
    let mut files: Files = libraries.map(|path| (path.to_owned(), path.into())).collect();
    files.insert(format!("/usr/local/bin/{name}"), std::path::absolute(source)?);
    Ok(files)
}

fn archive(folder: &Path, name: &str, files: &Files, settings: &Value) -> anyhow::Result<PathBuf> {
    for (path, source) in files {
        let link = folder.join(format!("root{path}"));
        fs::create_dir_all(link.parent().context("a file has a folder")?)?;
        symlink(source, link)?;
    }
    let call =
        |program, arguments: &str| output_of(Command::new(program).args(arguments.split(' ')).current_dir(folder), "");
    call("tar", "--create --file=layer.tar --dereference --mode=a+rX --directory=root .")?;
    let digest = call("openssl", "dgst -sha256 -r layer.tar")?;
    let digest = format!("sha256:{}", digest.split(' ').next().unwrap_or_default());
    let configuration = json!({
        "os": "linux",
        "architecture": if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" },
        "config": settings,
        "rootfs": { "type": "layers", "diff_ids": [digest] },
    });
    let manifest = json!([{ "Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"] }]);
    fs::write(folder.join("config.json"), configuration.to_string())?;
    fs::write(folder.join("manifest.json"), manifest.to_string())?;
    call("tar", "--create --file=image.tar --remove-files manifest.json config.json layer.tar")?;
    Ok(folder.join("image.tar"))
}
