# etcd and its shared libraries, from Debian's package; non-root. Built by image.sh.
FROM scratch
COPY . /
USER 65532:65532
ENTRYPOINT ["/usr/bin/etcd"]
