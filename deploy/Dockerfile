# Build from the root of the project:
#   docker build -f deploy/Dockerfile --target production -t medmost .   for a server
#   docker build -f deploy/Dockerfile -t medmost .                       with the simulator and the demo
# Add --build-arg RULES=1 for the rules extra, with which medmost applies the ministry's rules.
FROM python:3.14-slim-bookworm AS base
RUN apt-get update && apt-get install --yes --no-install-recommends openssl libengine-gost-openssl \
    && rm -rf /var/lib/apt/lists/*
RUN useradd --system --create-home --uid 10001 medmost && install -d -o medmost -m 700 /etc/medmost
ENV MEDMOST_CONFIG=/etc/medmost PYTHONUNBUFFERED=1
ENTRYPOINT ["medmost"]
CMD ["run"]

# All dependencies, including those of the simulator and the build.
FROM base AS dependencies
COPY requirements/base.txt /opt/medmost/requirements/
RUN pip install --no-cache-dir --require-hashes -r /opt/medmost/requirements/base.txt

FROM dependencies AS build
WORKDIR /opt/medmost
COPY . .
RUN python tools/production.py /opt/wheels/production \
    && pip wheel --no-cache-dir --no-deps --no-build-isolation --wheel-dir /opt/wheels/full .

FROM base AS production
COPY requirements/production.txt requirements/rules.txt /opt/medmost/requirements/
ARG RULES
RUN pip install --no-cache-dir --require-hashes -r /opt/medmost/requirements/production.txt \
    ${RULES:+-r /opt/medmost/requirements/rules.txt}
COPY --from=build /opt/wheels/production /opt/wheels
RUN pip install --no-cache-dir --no-deps /opt/wheels/*.whl
USER medmost
WORKDIR /etc/medmost

FROM dependencies
COPY requirements/rules.txt /opt/medmost/requirements/
ARG RULES
RUN test -z "$RULES" || pip install --no-cache-dir --require-hashes -r /opt/medmost/requirements/rules.txt
COPY --from=build /opt/wheels/full /opt/wheels
RUN pip install --no-cache-dir --no-deps /opt/wheels/*.whl
USER medmost
WORKDIR /etc/medmost
