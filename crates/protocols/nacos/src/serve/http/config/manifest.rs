//! Maps configurations to the entries of an exported archive, and back.
//!
//! Each configuration is the entry `GROUP/DATA_ID`. `.metadata.yml` lists them with their attributes. The older `.meta.yml` has only
//! lines `GROUP.DATA~ID.app=NAME`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use saphyr_parser::{Event, Parser, ScalarStyle};
use settings::text::without_mark;

use super::archive::Entry;
use crate::error::Cause;
use crate::serve::http::response::excerpt;

const METADATA: &str = ".metadata.yml";
const OLD_METADATA: &str = ".meta.yml";

/// The longest line of `.meta.yml`. Many entries may have the key of one line, and each gets a copy of its value.
const OLD_LINE_BYTES: usize = 4096;

/// A configuration in an archive. Absent attributes are empty.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Item {
    pub(super) group: String,
    pub(super) data_id: String,
    pub(super) content: String,
    pub(super) content_type: String,
    pub(super) description: String,
    pub(super) app_name: String,
    pub(super) tags: String,
    pub(super) encrypted_data_key: String,
}

impl Item {
    /// The name of its entry.
    pub(super) fn name(&self) -> String {
        format!("{}/{}", self.group, self.data_id)
    }

    fn old_key(&self) -> String {
        match self.data_id.rsplit_once('.') {
            Some((stem, extension)) => format!("{}.{stem}~{extension}.app", self.group),
            None => format!("{}.{}.app", self.group, self.data_id),
        }
    }
}

/// The content of an archive.
#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) items: Vec<Item>,
    /// Entries that are no configuration, and listed configurations without an entry.
    pub(super) unrecognized: Vec<String>,
}

/// Whether an entry has the name of a manifest, in any folder.
pub(super) fn is_manifest(name: &str) -> bool {
    matches!(name.rsplit('/').next(), Some(METADATA | OLD_METADATA))
}

/// The entries for `items`. `is_old` selects `.meta.yml`.
pub(super) fn to_entries(items: Vec<Item>, is_old: bool) -> Vec<Entry> {
    let (name, metadata) = if is_old { (OLD_METADATA, old_metadata(&items)) } else { (METADATA, metadata(&items)) };
    let metadata = (!metadata.is_empty()).then(|| Entry { name: name.to_owned(), content: metadata.into_bytes() });
    let entries = items.into_iter().map(|item| Entry { name: item.name(), content: item.content.into_bytes() });
    entries.chain(metadata).collect()
}

fn old_metadata(items: &[Item]) -> String {
    let mut text = String::new();
    // The format has no escapes.
    for item in items.iter().filter(|item| !item.app_name.is_empty()) {
        let _ = write!(text, "{}={}\r\n", item.old_key(), item.app_name.replace(['\r', '\n', '=', '|'], "_"));
    }
    text
}

fn metadata(items: &[Item]) -> String {
    let mut text = String::from(if items.is_empty() { "metadata: []\n" } else { "metadata:\n" });
    for item in items {
        let _ = writeln!(text, "- group: {}", quote(&item.group));
        let fields = [
            ("dataId", &item.data_id),
            ("type", &item.content_type),
            ("appName", &item.app_name),
            ("desc", &item.description),
            ("configTags", &item.tags),
            // Nacos does not write this key, but encrypted content is unreadable without it.
            ("encryptedDataKey", &item.encrypted_data_key),
        ];
        for (key, value) in fields.into_iter().filter(|(_, value)| !value.is_empty()) {
            let _ = writeln!(text, "  {key}: {}", quote(value));
        }
    }
    text
}

/// A scalar of YAML in double quotes.
fn quote(text: &str) -> String {
    let mut quoted = String::from('"');
    for character in text.chars() {
        let is_special =
            matches!(character, '"' | '\\' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}');
        if is_special || character.is_control() {
            let _ = write!(quoted, "\\u{:04x}", u32::from(character));
        } else {
            quoted.push(character);
        }
    }
    quoted.push('"');
    quoted
}

/// The configurations in `entries`. The metadata may list `limit` of them. The error names the entry.
pub(super) fn from_entries(entries: Vec<Entry>, limit: usize) -> Result<Contents, Cause> {
    let root = root(&entries)?;
    let mut files = BTreeMap::new();
    let mut contents = Contents::default();
    for Entry { name, content } in entries {
        match name.strip_prefix(&root) {
            Some(below) => drop(files.insert(below.to_owned(), content)),
            None => contents.unrecognized.push(name),
        }
    }

    let mut take =
        |name: &str| files.remove(name).map(|content| text(name, without_mark(&content).to_vec())).transpose();
    let metadata = take(METADATA)?;
    let old_metadata = take(OLD_METADATA)?;
    let listed = match metadata {
        Some(metadata) => {
            parse_metadata(&metadata, limit).map_err(|cause| Cause { text: invalid(METADATA, &cause.text), ..cause })?
        }
        None => list_by_names(files.keys(), &old_metadata.unwrap_or_default())?,
    };

    for item in listed {
        let name = item.name();
        match files.remove(&name) {
            Some(content) => contents.items.push(Item { content: text(&name, content)?, ..item }),
            None => contents.unrecognized.push(name),
        }
    }
    contents.unrecognized.extend(files.into_keys());
    Ok(contents)
}

/// The folder of the groups, with its slash: that of the manifest. An archive that was unpacked and packed again may have one.
fn root(entries: &[Entry]) -> Result<String, String> {
    let names = || entries.iter().map(|entry| entry.name.as_str());
    let folders = names().filter_map(|name| name.strip_suffix(METADATA).or_else(|| name.strip_suffix(OLD_METADATA)));
    let folders: BTreeSet<&str> = folders.filter(|folder| folder.is_empty() || folder.ends_with('/')).collect();
    match folders.into_iter().collect::<Vec<_>>()[..] {
        [] => Ok(if names().all(|name| name.starts_with("./")) { "./" } else { "" }.to_owned()),
        // Below a manifest at the root, a configuration may have the name of a manifest.
        [folder] | [folder @ "", ..] => Ok(folder.to_owned()),
        [first, second, ..] => Err(format!(
            "the zip file has manifests in the folders {:?} and {:?}: import one folder at a time",
            excerpt(first),
            excerpt(second)
        )),
    }
}

/// Whether macOS or Windows has added this file to a folder.
fn is_of_the_system(folder: &str, name: &str) -> bool {
    let is_known = [".DS_Store", "desktop.ini", "Thumbs.db"].iter().any(|known| known.eq_ignore_ascii_case(name));
    is_known || folder == "__MACOSX" || name.starts_with("._")
}

fn text(name: &str, content: Vec<u8>) -> Result<String, String> {
    String::from_utf8(content).map_err(|_| invalid(name, "it is not UTF-8 text"))
}

fn invalid(name: &str, problem: &str) -> String {
    format!("zip entry {:?} is invalid: {problem}", excerpt(name))
}

/// Without `.metadata.yml`, the name of an entry gives group, data ID and type.
fn list_by_names<'a>(names: impl Iterator<Item = &'a String>, old_metadata: &str) -> Result<Vec<Item>, String> {
    let mut items = BTreeMap::<String, Vec<Item>>::new();
    for (group, data_id) in names.filter_map(|name| name.split_once('/')) {
        if data_id.contains('/') || is_of_the_system(group, data_id) {
            continue;
        }

        let content_type = match data_id.rsplit_once('.').map_or("", |(_, extension)| extension) {
            "yml" => "yaml",
            "htm" => "html",
            known @ ("yaml" | "json" | "xml" | "html" | "properties" | "toml") => known,
            _ => "text",
        };
        let group = group.to_owned();
        let data_id = data_id.to_owned();
        let content_type = content_type.to_owned();
        let item = Item { group, data_id, content_type, ..Item::default() };
        items.entry(item.old_key()).or_default().push(item);
    }

    for line in old_metadata.split(['\r', '\n']).filter(|line| !line.is_empty()) {
        if line.len() > OLD_LINE_BYTES {
            return Err(invalid(OLD_METADATA, &format!("a line has more than {OLD_LINE_BYTES} bytes")));
        }
        let (key, app_name) = line.split_once('=').ok_or_else(|| invalid(OLD_METADATA, "a line has no `=`"))?;
        for item in items.get_mut(key).into_iter().flatten() {
            app_name.clone_into(&mut item.app_name);
        }
    }

    Ok(items.into_values().flatten().collect())
}

/// Parses a mapping that holds a list of flat mappings. Deeper nesting and aliases are refused.
fn parse_metadata(text: &str, limit: usize) -> Result<Vec<Item>, Cause> {
    let mut parser = Parser::new_from_str(text);
    let mut items = Vec::<Item>::new();
    let mut depth = 0;
    let mut key = None::<String>;

    while let Some(event) = parser.next_event() {
        let (event, span) = event.map_err(|error| format!("line {}: {}", error.marker().line(), error.info()))?;
        match (event, depth) {
            (Event::MappingStart(..), 0) | (Event::SequenceStart(..), 1) => depth += 1,
            (Event::MappingStart(..), 2) if items.len() == limit => {
                return Err(Cause::limit(
                    "nacos.max_zip_entries",
                    format!("its list exceeds nacos.max_zip_entries = {limit}"),
                ));
            }
            (Event::MappingStart(..), 2) => {
                depth += 1;
                items.push(Item::default());
            }
            (Event::MappingEnd | Event::SequenceEnd, _) => depth -= 1,
            (Event::Scalar(value, style, ..), 3) => match (key.take(), items.last_mut()) {
                (Some(_), _) if style == ScalarStyle::Plain && ["~", "null"].contains(&&*value) => {}
                (Some(key), Some(item)) => set(item, &key, &value),
                _ => key = Some(value.to_string()),
            },
            (Event::MappingStart(..) | Event::SequenceStart(..) | Event::Alias(_), _) | (Event::Scalar(..), 0 | 2) => {
                return Err(
                    format!("line {}: expected `metadata:` with a list of plain mappings", span.start.line()).into()
                );
            }
            (Event::StreamEnd, _) => break,
            _ => {}
        }
    }

    match items.iter().position(|item| item.group.is_empty() || item.data_id.is_empty()) {
        Some(index) => Err(format!("item {} has no group or no dataId", index + 1).into()),
        None => Ok(items),
    }
}

fn set(item: &mut Item, key: &str, value: &str) {
    let field = match key {
        "group" => &mut item.group,
        "dataId" => &mut item.data_id,
        "type" => &mut item.content_type,
        "desc" => &mut item.description,
        "appName" => &mut item.app_name,
        "configTags" => &mut item.tags,
        "encryptedDataKey" => &mut item.encrypted_data_key,
        _ => return,
    };
    value.clone_into(field);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn item() -> Item {
        let [group, data_id, content, content_type, app_name] =
            ["G", "a.b.yml", "a: 1", "yaml", "shop"].map(String::from);
        Item { group, data_id, content, content_type, app_name, ..Item::default() }
    }

    fn entries<const N: usize>(files: [(&str, &str); N]) -> Vec<Entry> {
        files.map(|(name, content)| Entry { name: name.to_owned(), content: content.into() }).into()
    }

    #[test]
    fn any_description_stays_text_in_the_metadata() {
        for description in ["null", "\"\n- group: x\\", "\0\u{85}\u{2028}\u{feff} 中 😀 ", "*a #b"] {
            let item = Item { description: description.to_owned(), ..item() };
            assert_eq!(from_entries(to_entries(vec![item.clone()], false), 1).unwrap().items, [item]);
        }
    }

    #[test]
    fn the_old_format_keeps_the_application_and_takes_the_type_from_the_name() {
        let entries = to_entries(vec![item()], true);
        assert_eq!(entries[1].content, b"G.a.b~yml.app=shop\r\n");
        assert_eq!(from_entries(entries, 1).unwrap().items, [item()]);
    }

    #[test]
    fn entries_and_metadata_without_their_counterpart_are_reported() {
        let metadata = "metadata:\n- appName: shop\n  dataId: a.b.yml\n  desc: null\n  group: G\n  type: yaml\n\
            - {dataId: lost, group: G, type: text}\n";
        let contents =
            from_entries(entries([(METADATA, metadata), ("G/a.b.yml", "a: 1"), ("../../x", "")]), 2).unwrap();
        assert_eq!(contents.items, [item()]);
        assert_eq!(contents.unrecognized, ["G/lost", "../../x"]);
    }

    #[test]
    fn the_files_that_macos_adds_are_no_configurations() {
        let contents = from_entries(entries([("G/a", "1"), ("G/.DS_Store", "\0"), ("__MACOSX/._G", "\0")]), 3).unwrap();
        assert_eq!(contents.unrecognized, ["G/.DS_Store", "__MACOSX/._G"]);
    }

    #[test]
    fn the_files_that_finder_and_explorer_put_beside_a_configuration_are_skipped() {
        let contents = from_entries(entries([("./G/a", "1"), ("./G/._a", "\0"), ("./G/Desktop.ini", "")]), 3).unwrap();
        assert_eq!(contents.items.iter().map(Item::name).collect::<Vec<_>>(), ["G/a"]);
        assert_eq!(contents.unrecognized, ["G/._a", "G/Desktop.ini"]);
    }

    #[test]
    fn the_groups_lie_beside_the_manifest_in_any_folder() {
        for (folder, is_old) in [("./", false), ("export/", false), ("/a/b/", true)] {
            let mut moved = to_entries(vec![item()], is_old);
            for entry in &mut moved {
                entry.name.insert_str(0, folder);
            }
            moved.extend(entries([("__MACOSX/export/._.metadata.yml", "\0")]));
            let contents = from_entries(moved, 3).unwrap();
            assert_eq!((contents.items, contents.unrecognized.len()), (vec![item()], 1), "{folder}");
        }
        let two = entries([("a/.metadata.yml", ""), ("b/.meta.yml", "")]);
        assert!(from_entries(two, 2).unwrap_err().text.contains("\"a/\" and \"b/\""));
        let named_so = Item { data_id: METADATA.to_owned(), ..item() };
        assert_eq!(from_entries(to_entries(vec![named_so.clone()], false), 1).unwrap().items, [named_so]);
    }

    #[test]
    fn an_oversized_line_of_the_old_format_is_refused() {
        let line = format!("G.a.app={}", "x".repeat(OLD_LINE_BYTES));
        assert!(
            from_entries(entries([("G/a", "1"), (OLD_METADATA, &line)]), 2).unwrap_err().text.contains(OLD_METADATA)
        );
    }

    #[test]
    fn metadata_with_aliases_nesting_or_too_many_items_is_refused() {
        let two = "metadata: [{group: G, dataId: a}, {group: G, dataId: b}]";
        for metadata in ["a: &a x\nmetadata: [*a]", "metadata: [[[[[[]]]]]]", "metadata: [{group: G}]", "{", two] {
            let error = from_entries(entries([(METADATA, metadata)]), 1).unwrap_err().text;
            assert!(error.starts_with("zip entry \".metadata.yml\" is invalid"), "{metadata}: {error}");
        }
    }
}
