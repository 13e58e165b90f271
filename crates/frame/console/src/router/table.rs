//! Table of all routes. Each module of pages adds its own.

use super::Routes;

pub(crate) fn table() -> Routes {
    let mut routes = Routes::default();
    crate::login::routes(&mut routes);
    routes
}
