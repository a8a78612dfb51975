# medmost in an image: the locked dependencies, then the package. Build from the root of the project:
#   docker build -f deploy/Dockerfile --target production -t medmost .   for a server
#   docker build -f deploy/Dockerfile -t medmost .                       with the stand, too: `medmost-stand`
FROM python:3.11-slim-bookworm AS base
RUN apt-get update && apt-get install --yes --no-install-recommends openssl libengine-gost-openssl \
    && rm -rf /var/lib/apt/lists/*
RUN useradd --system --create-home --uid 10001 medmost
ENV MEDMOST_CONFIG=/etc/medmost PYTHONUNBUFFERED=1
ENTRYPOINT ["medmost"]
CMD ["run"]

FROM base AS source
WORKDIR /opt/medmost
COPY pyproject.toml hatch_build.py requirements.txt README.md README.ru.md LICENSE ./
COPY docs ./docs
COPY src ./src
COPY tools/production.py ./tools/
RUN python tools/production.py /opt/production

FROM base AS production
COPY --from=source /opt/production/requirements.txt /opt/medmost/
RUN pip install --no-cache-dir --require-hashes -r /opt/medmost/requirements.txt
COPY --from=source /opt/production /opt/medmost
RUN pip install --no-cache-dir --no-deps --no-build-isolation /opt/medmost
USER medmost
WORKDIR /etc/medmost

FROM base
COPY requirements.txt /opt/medmost/
RUN pip install --no-cache-dir --require-hashes -r /opt/medmost/requirements.txt
COPY --from=source /opt/medmost /opt/medmost
RUN pip install --no-cache-dir --no-deps --no-build-isolation /opt/medmost
USER medmost
WORKDIR /etc/medmost
