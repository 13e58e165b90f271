# One member for development and tests. Its protocols have no login: do not publish their ports beyond this machine.
services:
  conclave:
    image: localhost/conclave:0.4.0
    environment:
      CONCLAVE_DEV_HOST: 0.0.0.0
      CONCLAVE_DEV_ADVERTISE: conclave
      CONCLAVE_DEV_MEMBERS: "1"
      CONCLAVE_DEV_PROTOCOLS: etcd,zookeeper,kafka,nacos
      # The CLUSTER_ID of your Kafka brokers. This one is in Kafka's own compose files. It counts only for a new volume.
      CONCLAVE_DEV_SET: kafka.cluster_id=4L6g3nShT-eMCtK--X86sw
    restart: unless-stopped
    ports:
      - 127.0.0.1:2379:2379 # etcd
      - 127.0.0.1:2181:2181 # ZooKeeper
      - 127.0.0.1:8848:8848 # Nacos
      - 127.0.0.1:9848:9848 # Nacos, gRPC
      - 127.0.0.1:7281:7281 # the console, whose link is in the log
    volumes:
      - conclave:/var/lib/conclave
    healthcheck:
      test: [CMD, conclave, container, health]
      interval: 2s
      retries: 15

volumes:
  conclave:
