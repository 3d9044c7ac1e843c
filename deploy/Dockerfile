# The binary, its shared libraries and CA certificates (for SQS); no shell, non-root. Built by image.sh.
FROM scratch
COPY files/ /
USER 65532:65532
ENTRYPOINT ["/tally"]
