# The values of packaging/kubernetes.yaml. Running clusters depend on `ensemble`, `storage` and `protocols`: do not change them.
plainManifest: true
ensemble: example
protocols: [etcd, zookeeper, kafka, rocketmq, nacos, eureka, sentinel, redis]
memory: 4Gi
storage: 20Gi
