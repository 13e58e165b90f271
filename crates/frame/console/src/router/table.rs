//! Table of all routes. Each module of pages adds its own.

use super::Routes;

pub(crate) fn table() -> Routes {
    let mut routes = Routes::default();
    crate::login::routes(&mut routes);
    crate::pages::accounts::routes(&mut routes);
    crate::pages::backups::routes(&mut routes);
    crate::pages::data::routes(&mut routes);
    crate::pages::load::routes(&mut routes);
    crate::pages::members::routes(&mut routes);
    crate::pages::overview::routes(&mut routes);
    crate::pages::timeline::routes(&mut routes);
    crate::pages::why::routes(&mut routes);
    routes
}
