# The image. In the root of the repository: docker build --file packaging/Dockerfile --tag localhost/conclave:0.4.0 .
# It runs one member with the mounted /etc/conclave/conclave.toml, or a test cluster if CONCLAVE_DEV_HOST is set: see compose.yaml.
# Its data belongs into /var/lib/conclave. Any user may write to that folder, so the image runs under any user ID.
# `cargo xtask package image` needs no Docker. It takes ENV, USER, VOLUME, EXPOSE, ENTRYPOINT and CMD from the last stage.

FROM rust:1.95-bookworm AS build
WORKDIR /conclave
COPY . .
RUN cargo xtask package static --without-training

FROM debian:bookworm-slim
RUN useradd --uid 10001 --home-dir /var/lib/conclave --no-create-home conclave && install --directory --owner 10001 --mode 1777 /var/lib/conclave
COPY --from=build /conclave/target/package/conclave /usr/local/bin/
COPY --from=build /conclave/LICENSE /conclave/target/package/THIRD-PARTY-LICENSES /usr/share/doc/conclave/
# The CAs of S3 servers.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
ENV CONCLAVE_CONFIG=/etc/conclave/conclave.toml
ENV CONCLAVE_DEV_DATA=/var/lib/conclave/dev
USER 10001
VOLUME /var/lib/conclave
# etcd, ZooKeeper, Kafka, RocketMQ, Nacos (HTTP and gRPC), Eureka, Sentinel, Redis locks, the other members, the admin address.
EXPOSE 2379 2181 9093 9876 8848 9848 8761 26379 6379 7271 7281
HEALTHCHECK --interval=5s --start-period=30s CMD ["conclave", "container", "health"]
ENTRYPOINT ["conclave"]
CMD ["container"]
