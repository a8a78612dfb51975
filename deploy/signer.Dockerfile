# An example of adding a certified signing tool, which cannot be distributed with medmost.
# For each release, build the base image, and then this one from a directory with the vendor's Debian packages:
#   docker build -f deploy/Dockerfile --target production -t medmost:VERSION .
#   docker build -f deploy/signer.Dockerfile --build-arg BASE=medmost:VERSION -t medmost-signer:VERSION DIRECTORY
# Then set MEDMOST_IMAGE in .env, add the key directory to `volumes` in compose.yaml, and configure signer = "command".
# Do not run `docker compose build` afterward, because it would replace this image with one that has no signer.
ARG BASE
FROM ${BASE}
USER root
COPY *.deb /opt/signer/
RUN apt-get update && apt-get install --yes --no-install-recommends /opt/signer/*.deb \
    && rm -rf /opt/signer /var/lib/apt/lists/*
USER medmost
