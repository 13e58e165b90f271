apiVersion: v2
name: conclave
description: A coordination server in place of etcd, ZooKeeper, Kafka's controllers, RocketMQ's name servers, Nacos, Eureka and Redis Sentinel
type: application
version: 0.4.0
appVersion: "0.4.0"
kubeVersion: ">=1.25.0-0"
