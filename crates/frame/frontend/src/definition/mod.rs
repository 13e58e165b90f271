//! Descriptions by which a protocol or a service tells the program about itself.
//!
//! | module | job |
//! |---|---|
//! | [`description`] | the names, keys, commands and explanations of a protocol or a service |
//! | [`front_end`] | the description of a protocol: its ports, its decisions and its server |
//! | [`service`] | the description of a service, which keeps its data in a protocol's tables |
//! | [`dataset`] | protocols without a port that front ends share, and the names of all data |
//! | [`register`] | the rules for the numbers of protocols and tables |
//! | [`command`] | commands that a protocol adds to the command line |
//! | [`sample`] | sample requests, for the tests that every protocol gets |

pub mod command;
pub mod dataset;
pub mod description;
pub mod front_end;
pub mod register;
pub mod sample;
pub mod service;
