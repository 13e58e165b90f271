//! Placement of replicas on nodes, as a plain value.
