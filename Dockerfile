# Builds the image of `./dev package` from the source, on any system with Docker or Podman (docs/start/containers.md).
#   BASE  an image of Debian 12 or 13
#   JOBS  how many compilers run at a time, each with up to 2 GB of memory (default: one for each CPU)
ARG BASE=debian:12
FROM $BASE AS build
ARG JOBS=
WORKDIR /src
# The packages come first, so that a change of the source does not install them again.
COPY scripts/install-deps scripts/
RUN bash scripts/install-deps --build dpkg-dev patchelf python3 umoci jq ca-certificates tzdata
COPY . .
RUN QUORATE_JOBS=$JOBS bash dev package \
 && mkdir /layout /image \
 && tar -C /layout -xf build/packages/*.oci.tar \
 && tar -C /image -xpf "/layout/$(jq -r '.[0].Layers[0]' /layout/manifest.json)"

# The same settings as in scripts/package-image.
FROM scratch
COPY --from=build /image /
LABEL org.opencontainers.image.title=quorate
ENV PATH=/usr/local/bin
USER 0
WORKDIR /var/lib/etcd
EXPOSE 2379 2380
CMD ["/usr/local/bin/etcd"]
