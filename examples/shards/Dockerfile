# The image of the Kubernetes jobs. From the root of a checkout: docker build -t perjury:local -f examples/shards/Dockerfile .
FROM rust:1-bookworm AS build
RUN --mount=target=/source cargo install --locked --path /source/harness --target-dir /build --root /usr/local

FROM debian:bookworm-slim
COPY --from=build /usr/local/bin/perjury /usr/local/bin/
ENTRYPOINT ["perjury"]
