//! Tests of the client inside the process.
