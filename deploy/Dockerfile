# The binary, its shared libraries, CA certificates (for SQS) and compiled interpreters; no shell, non-root. Built by image.sh.
FROM scratch
COPY files/ /
ENV XDG_CACHE_HOME=/cache
USER 65532:65532
ENTRYPOINT ["/tally"]
