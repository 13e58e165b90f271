//! Placement of shards for any application with an etcd client.
