//! Tests of the tables by their public interface.

mod soak;
mod tree;
mod tree_shapes;
