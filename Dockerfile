# The sandbox of compose.yaml, built from source. It is only for evaluation: `make packages` makes the images for production.

# Both must have the same release of Debian, 12 or 13. The first also needs rustup.
ARG BUILD_IMAGE=docker.io/library/rust:1.100.1-slim-bookworm
ARG BASE_IMAGE=docker.io/library/debian:bookworm-slim

FROM ${BUILD_IMAGE} AS build
WORKDIR /source
COPY rust-toolchain.toml ./
COPY scripts/install scripts/apt-install scripts/
RUN scripts/install rust build anvil safe bitcoin
COPY . .
# The layout is that of the Debian package (sandbox/src/installed.rs).
RUN scripts/build binaries anvil safe bitcoin \
 && home=/out/usr/lib/strongroom-sandbox \
 && for name in '' -server -compliance -observer -mirror -signer -replay; do \
      install -D --strip -t /out/usr/bin "target/debug/strongroom$name" || exit; \
    done \
 && install -D --strip -t $home target/debug/strongroom-sandbox \
 && ln -s ../lib/strongroom-sandbox/strongroom-sandbox /out/usr/bin \
 && install -D -t $home/.tools/bin .tools/bin/anvil .tools/bin/btcd \
 && install -D -m 644 -t $home/.tools/safe .tools/safe/* \
 && install -D -m 644 -t $home/packaging/controls packaging/controls/* \
 && install -D -m 644 -t /out/usr/share/doc/strongroom-sandbox LICENSE packaging/strongroom-sandbox/usr/share/doc/*/* \
 && rm -r target

FROM ${BASE_IMAGE}
# Debian's own /usr/bin/litecoind is a wrapper that writes to the home directory.
# The `regulator` scenario creates its own PostgreSQL cluster, for which initdb needs the user's passwd entry.
# btcd needs a writable home directory.
RUN mkdir -p /etc/postgresql-common/createcluster.d \
 && echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.d/sandbox.conf \
 && apt-get update -qq \
 && DEBIAN_FRONTEND=noninteractive apt-get install -qq --no-install-recommends ca-certificates litecoind postgresql python3 softhsm2 \
 && rm -rf /var/lib/apt/lists/* \
 && ln -s /usr/lib/litecoin/litecoind /usr/local/bin \
 && groupadd --gid 10001 sandbox \
 && useradd --uid 10001 --gid 10001 --home-dir /tmp --no-create-home sandbox
COPY --from=build /out /
USER 10001:10001
WORKDIR /tmp
ENV HOME=/tmp PATH=/usr/local/bin:/usr/bin STRONGROOM_CONFIG=/tmp/.strongroom/users/initiator.toml
EXPOSE 3008 8505 8506 8507 8508
ENTRYPOINT ["/usr/bin/strongroom-sandbox"]
CMD ["--bind", "0.0.0.0"]
