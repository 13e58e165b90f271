//! Configurations in the files of `conclave data export`.

use frontend::view::Binary;
use frontend::view::browser::BrowseResult;
use frontend::view::browser::restore::{ItemFormat, Properties, Saved};
use prost::Message as _;

use super::configs::kind_of;
use super::restore::{content_of, details_of, key_of};
use crate::serve::config::check_key;
use crate::tables::configs::Details;

/// The fields of a configuration.
pub(crate) struct ConfigFormat;

fn fields(details: &mut Details) -> [(&'static str, &mut String); 8] {
    let Details { kind, app_name, description, config_tags, usage, effect, schema, encrypted_data_key } = details;
    [
        ("type", kind),
        ("app_name", app_name),
        ("description", description),
        ("tags", config_tags),
        ("use", usage),
        ("effect", effect),
        ("schema", schema),
        ("encrypted_data_key", encrypted_data_key),
    ]
}

impl ItemFormat for ConfigFormat {
    fn describe<'a>(&self, item: &'a Saved) -> BrowseResult<(Option<&'a Binary>, Properties)> {
        let mut details = details_of(item)?;
        let filled = fields(&mut details).into_iter().filter(|(_, text)| !text.is_empty());
        Ok((Some(&item.value), filled.map(|(name, text)| (name.to_owned(), text.as_str().into())).collect()))
    }

    fn parse(&self, name: Binary, value: Option<Binary>, properties: &mut Properties) -> Result<Saved, String> {
        let item = Saved { name, value: value.unwrap_or_default(), ..Saved::default() };
        let key = key_of(&item).map_err(|error| error.message)?;
        check_key(&key).map_err(|error| error.to_string())?;
        if content_of(&item).map_err(|error| error.message)?.trim().is_empty() {
            return Err("the value is empty: Nacos stores no empty configuration".to_owned());
        }

        let mut details = Details { kind: kind_of(&key.data_id).to_owned(), ..Details::default() };
        for (name, field) in fields(&mut details) {
            if let Some(value) = properties.remove(name) {
                value.as_str().ok_or_else(|| format!("invalid {name}: use a text in quotes"))?.clone_into(field);
            }
        }
        Ok(Saved { details: details.encode_to_vec().into(), ..item })
    }
}
