# A static binary in an empty image. Build: docker build -t rmq-lite .
FROM rust:1.100-bookworm AS build
# Under this one name the C compiler for musl is there on every architecture.
ENV TARGET_CC=musl-gcc
RUN apt-get update && apt-get install -y --no-install-recommends musl-tools python3 && rm -rf /var/lib/apt/lists/* \
 && rustup target add "$(uname -m)-unknown-linux-musl"
WORKDIR /src
COPY Cargo.toml Cargo.lock build.rs LICENSE NOTICE ./
COPY .cargo .cargo
COPY crates crates
COPY docs/doctor.md docs/
COPY examples examples
COPY packaging packaging
COPY proto proto
COPY src src
COPY tests tests
COPY tools tools
COPY ui ui
RUN target="$(uname -m)-unknown-linux-musl" \
 && cargo build --profile dist --locked --bin rmq-lite --target "$target" \
 && install -D "target/$target/dist/rmq-lite" /image/root/rmq-lite \
 && python3 packaging/licenses.py /image/root/licenses
# COPY keeps the modes of a directory's contents, but not of the directory itself, so tmp is copied as part of root.
RUN mkdir /image/data && mkdir -m 1777 /image/root/tmp

# Takes the place of Apache's image where compose files and tests name its scripts:
#   docker build --target apache --tag apache/rocketmq:5.3.3 .
FROM alpine:3.22 AS apache
RUN apk add --no-cache bash curl
ARG version=5.3.3
ENV ROCKETMQ_VERSION=$version ROCKETMQ_HOME=/home/rocketmq/rocketmq-$version HOME=/home/rocketmq container=oci
COPY --from=build /image/root/rmq-lite /opt/rmq-lite/rmq-lite
COPY --from=build /image/root/licenses /licenses
COPY recipes /opt/rmq-lite
RUN /opt/rmq-lite/apache-layout.sh
WORKDIR $ROCKETMQ_HOME/bin
EXPOSE 9876 10909 10911 10912
ENTRYPOINT ["./docker-entrypoint.sh"]
CMD ["bash"]

FROM scratch
COPY --from=build /image/root /
COPY --from=build --chown=65532:65532 /image/data /data
USER 65532:65532
# start keeps its data in /data/rmq-lite, and every server its sign for ready; namesrv and broker keep theirs in HOME.
ENV HOME=/data XDG_DATA_HOME=/data
# Outside the container one may look at the console; for changes give it RMQ_LITE_WEB_TOKEN.
ENV RMQ_LITE_WEB_READ_ONLY=true
# Tells the server that it runs in a container, also under engines that create no marker file.
ENV container=oci
VOLUME /data
EXPOSE 9876 10909 10911 8081 8082
HEALTHCHECK --interval=5s --timeout=3s --start-period=2s CMD ["/rmq-lite", "ready", "--any"]
ENTRYPOINT ["/rmq-lite"]
CMD ["start", "--bind", "0.0.0.0"]
