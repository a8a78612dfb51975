# An example of adding a certified signing tool, which cannot be distributed with medmost.
# Put the vendor's Debian packages in a directory, and build from it:
#   docker build -f deploy/signer.Dockerfile --build-arg BASE=medmost:VERSION -t medmost-signer:VERSION DIRECTORY
# Then set MEDMOST_IMAGE in .env, add the key directory to `volumes` in compose.yaml, and configure signer = "command".
ARG BASE
FROM ${BASE}
USER root
COPY *.deb /opt/signer/
RUN apt-get update && apt-get install --yes --no-install-recommends /opt/signer/*.deb \
    && rm -rf /opt/signer /var/lib/apt/lists/*
USER medmost
