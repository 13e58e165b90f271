//! Link to the console's own address, for pages that cannot take a password.

use settings::translation::Address;

/// The URL of the first address that a browser can reach. It has no markup, and ends with a slash.
///
/// `listen` has the console's addresses with TLS. `known` is another `HOST:PORT` of this member, which the browser reaches.
#[must_use]
pub fn secure_console_url(listen: &[String], known: &str) -> Option<String> {
    let known = Address::read(known)?;
    let mut all = listen.iter().map(String::as_str).filter_map(Address::read);
    let mut address = all.find(|address| known.is_loopback() || !address.is_loopback())?;
    if address.is_any() {
        address.host = known.host;
    }
    let is_plain = address.host.chars().all(|sign| sign.is_ascii_alphanumeric() || "-_.:[]".contains(sign));
    is_plain.then(|| format!("https://{address}/console/"))
}
