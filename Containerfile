# docker build -f Containerfile -t apiserver .     (podman: add --format docker, or it drops the health check)
# docs/guide/install.md says how to run it.
FROM rust:1.100-bookworm AS build
WORKDIR /src
COPY . .
RUN cargo build --locked --profile dist && packaging/notices LICENSES-OF-DEPENDENCIES

FROM debian:bookworm-slim
# System roots are for token issuers. OpenShift runs an image under any user id, in group 0.
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates \
    && rm -rf /var/lib/apt/lists/* \
    && install -d -o 65532 -g 0 -m 775 /data
COPY --from=build /src/target/dist/apiserver /usr/local/bin/apiserver
COPY --from=build /src/LICENSE /src/LICENSES-OF-DEPENDENCIES /usr/share/doc/apiserver/
USER 65532:65532
VOLUME /data
EXPOSE 6443
# Not in CMD, which any flag of `docker run` would replace. Commands such as `validate` ignore the variable.
ENV APISERVER_DEFAULT_FLAGS="--bind-address=0.0.0.0 --data-dir=/data"
ENV APISERVER_HEALTH_SOCKET=apiserver-health
HEALTHCHECK --interval=2s --timeout=5s --start-period=60s CMD ["apiserver", "--health-check"]
ENTRYPOINT ["apiserver"]
