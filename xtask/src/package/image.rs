//! OCI images with the static program and no shell, made by umoci without a daemon or root. The user, the ports and the command are
//! those of `packaging/Dockerfile`, so the chart works with both images.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::Context as _;
use serde_json::{Value, json};

use super::program::{Architecture, Program};
use super::{Staging, VERSION, files_in, licences, read};
use crate::long::must_succeed;
use crate::machine::require_packages;

/// The name under which tools load the image.
pub(super) const NAME: &str = concat!("localhost/conclave:", env!("CARGO_PKG_VERSION"));
/// Mozilla's CAs, as Debian has them. The bundle in `/etc/ssl` may also have the private CAs of this machine.
const ROOTS: &str = "/usr/share/ca-certificates/mozilla";

pub(super) fn file_name(architecture: Architecture) -> String {
    format!("conclave-{VERSION}-image-{architecture}.tar")
}

pub(super) fn pack(staging: &Staging, program: &Program) -> anyhow::Result<()> {
    require_packages(&["ca-certificates", "umoci"])?;
    let folder = staging.folder("image")?;
    let dockerfile = read(staging.root.join("packaging/Dockerfile"))?;
    let user = values(&dockerfile, "USER ").next().context("the Dockerfile has no USER")?;
    layer(staging, program, user, &folder)?;

    let image = format!("--image=layout:{NAME}");
    let created = staging.date("--iso-8601=seconds")?;
    let umoci = |arguments: &[&str]| must_succeed(Command::new("umoci").args(arguments).current_dir(&folder));
    umoci(&["init", "--layout=layout"])?;
    umoci(&["new", &image])?;
    umoci(&["raw", "add-layer", &image, "--history.created", &created, "layer.tar"])?;
    let mut configure = Command::new("umoci");
    configure.args(["config", &image, "--no-history", "--created", &created, "--os=linux"]);
    configure.arg(format!("--architecture={}", program.architecture)).arg("--config.env=PATH=/usr/local/bin");
    for (label, value) in [("title", "Conclave"), ("version", VERSION), ("licenses", env!("CARGO_PKG_LICENSE"))] {
        configure.arg(format!("--config.label=org.opencontainers.image.{label}={value}"));
    }
    must_succeed(configure.args(options(&dockerfile)?).current_dir(&folder))?;
    umoci(&["gc", "--layout=layout"])?;
    add_docker_manifest(&folder.join("layout"))?;
    let archive = staging.finished(&file_name(program.architecture));
    must_succeed(staging.tar(&folder.join("layout"), &archive).args([
        "--create",
        "oci-layout",
        "index.json",
        "manifest.json",
        "blobs",
    ]))
}

/// Writes `layer.tar` with all files of the image.
fn layer(staging: &Staging, program: &Program, user: &str, folder: &Path) -> anyhow::Result<()> {
    let files = folder.join("files");
    staging.copy(&[program.folder.join("conclave")], &files.join("usr/local/bin"))?;
    staging.copy(&["LICENSE".into(), program.folder.join(licences::FILE)], &files.join("usr/share/doc/conclave"))?;
    let terms = ["/usr/share/doc/ca-certificates/copyright", "/usr/share/common-licenses/MPL-2.0"];
    staging.copy(&terms, &files.join("usr/share/doc/ca-certificates"))?;
    for empty in ["etc/conclave", "etc/ssl/certs", "tmp", "var/lib/conclave"] {
        fs::create_dir_all(files.join(empty))?;
    }
    let roots: Vec<String> = files_in(Path::new(ROOTS))?.iter().map(read).collect::<anyhow::Result<_>>()?;
    for (file, text) in [
        ("etc/ssl/certs/ca-certificates.crt", roots.join("\n")),
        ("etc/passwd", format!("conclave:x:{user}:{user}:Conclave:/var/lib/conclave:/sbin/nologin\n")),
        ("etc/group", format!("conclave:x:{user}:\n")),
    ] {
        fs::write(files.join(file), text)?;
    }
    let tar = |arguments: &[&str]| must_succeed(staging.tar(&files, &folder.join("layer.tar")).args(arguments));
    tar(&["--create", "--exclude=var/lib/conclave", "etc", "usr", "var"])?;
    tar(&["--append", "--mode=1777", "tmp"])?;
    tar(&["--append", "--mode=1777", &format!("--owner={user}"), &format!("--group={user}"), "var/lib/conclave"])
}

/// Writes `manifest.json` into an OCI layout. Docker before version 25 loads an archive only by that file.
fn add_docker_manifest(layout: &Path) -> anyhow::Result<()> {
    let json = |file: &str| anyhow::Ok(serde_json::from_str::<Value>(&read(layout.join(file))?)?);
    let blob = |descriptor: &Value| {
        let digest = descriptor["digest"].as_str().context("umoci wrote no digest")?;
        anyhow::Ok(format!("blobs/{}", digest.replace(':', "/")))
    };
    let image = json(&blob(&json("index.json")?["manifests"][0])?)?;
    let manifest =
        json!([{"Config": blob(&image["config"])?, "RepoTags": [NAME], "Layers": [blob(&image["layers"][0])?]}]);
    Ok(fs::write(layout.join("manifest.json"), manifest.to_string())?)
}

/// The values of an instruction in the last stage of a Dockerfile.
fn values<'a>(dockerfile: &'a str, instruction: &'a str) -> impl Iterator<Item = &'a str> {
    let stage = dockerfile.rsplit("\nFROM ").next().unwrap_or_default();
    stage.lines().filter_map(move |line| line.strip_prefix(instruction))
}

/// The settings of a Dockerfile as options of `umoci config`. OCI has no health check.
fn options(dockerfile: &str) -> anyhow::Result<Vec<String>> {
    let mut options = Vec::new();
    for (instruction, option, ending) in
        [("ENV ", "env", ""), ("USER ", "user", ""), ("VOLUME ", "volume", ""), ("EXPOSE ", "exposedports", "/tcp")]
    {
        let words = values(dockerfile, instruction).flat_map(str::split_whitespace);
        options.extend(words.map(|word| format!("--config.{option}={word}{ending}")));
    }
    for (instruction, option) in [("ENTRYPOINT ", "entrypoint"), ("CMD ", "cmd")] {
        let list =
            values(dockerfile, instruction).last().with_context(|| format!("the Dockerfile has no {instruction}"))?;
        let words: Vec<String> = serde_json::from_str(list)?;
        options.extend(words.iter().map(|word| format!("--config.{option}={word}")));
    }
    Ok(options)
}

#[cfg(test)]
mod tests {
    use super::{NAME, options, read};

    #[test]
    fn all_files_name_the_image_by_one_tag() {
        for file in ["packaging/Dockerfile", "packaging/compose.yaml", "docs/install.md"] {
            let text = read(crate::root().join(file)).unwrap();
            let named = text.matches("localhost/conclave").count();
            assert!(named > 0 && text.matches(NAME).count() == named, "{file}");
        }
    }

    #[test]
    fn the_image_has_the_user_and_the_command_that_the_chart_expects() {
        let options = options(&read(crate::root().join("packaging/Dockerfile")).unwrap()).unwrap();
        let all = |name: &str| options.iter().filter_map(|option| option.strip_prefix(name)).collect::<Vec<_>>();
        let chart = read(crate::root().join("packaging/helm/conclave/values.yaml")).unwrap();
        assert!(chart.contains(&format!("runAsUser: {}\n", all("--config.user=").concat())));
        assert_eq!(all("--config.entrypoint="), ["conclave"]);
        assert_eq!(all("--config.cmd="), ["container"]);
        assert!(all("--config.exposedports=").contains(&"2379/tcp"));
    }
}
