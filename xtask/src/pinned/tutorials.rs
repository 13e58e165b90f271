//! The clients of the tutorials, installed from the same files and by the same commands as on their pages.

use std::path::{Path, PathBuf};

use anyhow::Context as _;

use super::{folder, install_once, maven, python_in};
use crate::long::must_succeed;

/// The folder with the code of the tutorials.
pub(crate) const EXAMPLES: &str = "examples/tutorials";

/// The files of the Spring service.
const SPRING: [&str; 3] =
    ["pom.xml", "src/main/java/example/Greeter.java", "src/main/resources/application.properties"];

/// The Python interpreter with the packages of `requirements.txt`.
pub(crate) fn python(root: &Path) -> anyhow::Result<PathBuf> {
    let requirements = read(root, "requirements.txt")?;
    python_in(root, "tutorials-python", &requirements.lines().collect::<Vec<_>>().join(" "))
}

/// Builds the Spring service in `target/tools/tutorials-spring`, unless its files are unchanged.
pub(super) fn build_spring_service(root: &Path) -> anyhow::Result<()> {
    let project = folder(root).join("tutorials-spring");
    let texts = SPRING.iter().map(|file| read(root, &format!("spring/{file}"))).collect::<anyhow::Result<Vec<_>>>()?;
    install_once(&project, &texts.concat(), || {
        for (file, text) in SPRING.iter().zip(&texts) {
            let copy = project.join(file);
            std::fs::create_dir_all(copy.parent().expect("the file lies in the project"))?;
            std::fs::write(copy, text)?;
        }
        must_succeed(maven(&project).arg("package"))
    })
}

fn read(root: &Path, file: &str) -> anyhow::Result<String> {
    std::fs::read_to_string(root.join(EXAMPLES).join(file)).with_context(|| format!("cannot read {EXAMPLES}/{file}"))
}
