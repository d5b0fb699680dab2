# podman build -t apiserver .     (docker: add -f Containerfile)
# docs/guide/install.md says how to run it.
FROM rust:1.95-bookworm AS build
WORKDIR /src
COPY . .
RUN cargo build --locked --profile dist

FROM debian:bookworm-slim
# System roots are for token issuers.
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates \
    && rm -rf /var/lib/apt/lists/* \
    && install -d -o 65532 -g 65532 /data
COPY --from=build /src/target/dist/apiserver /usr/local/bin/apiserver
COPY LICENSE /usr/share/doc/apiserver/LICENSE
USER 65532:65532
VOLUME /data
EXPOSE 6443
ENTRYPOINT ["apiserver"]
CMD ["--bind-address=0.0.0.0", "--data-dir=/data"]
