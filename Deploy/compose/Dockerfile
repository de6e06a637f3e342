# Posthouse in a container: built with Swift, run on Debian 12 with the libraries that it needs.
#
#   docker build -t posthouse -f Deploy/compose/Dockerfile .
FROM swift:6.2-bookworm AS build
RUN apt-get -q update && apt-get -q -y install --no-install-recommends \
    libssl-dev libsqlite3-dev liblz4-dev libzstd-dev libunbound-dev libc-ares-dev libmimalloc-dev pkg-config
WORKDIR /src
COPY . .
RUN swift build -c release --product posthouse --static-swift-stdlib \
    && install -m 755 "$(swift build -c release --show-bin-path)/posthouse" /posthouse

FROM debian:12-slim
RUN apt-get -q update && apt-get -q -y install --no-install-recommends \
    ca-certificates dns-root-data libssl3 libsqlite3-0 liblz4-1 libzstd1 libunbound8 libc-ares2 libmimalloc2.0 && rm -rf /var/lib/apt/lists/*
COPY --from=build /posthouse /usr/bin/posthouse
EXPOSE 25 465 587 7650 8680
ENTRYPOINT ["/usr/bin/posthouse"]
CMD ["serve", "--config", "/etc/posthouse/posthouse.toml"]
