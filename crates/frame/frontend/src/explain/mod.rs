//! Records a protocol's decisions, and explains them in `conclave why`.
//!
//! | module | job |
//! |---|---|
//! | [`decisions`] | the record of decisions |
//! | [`explanation`] | the answer about a subject |
//! | [`why`] | the route that serves such answers |

pub mod decisions;
pub mod explanation;
pub mod why;
