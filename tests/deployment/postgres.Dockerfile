# A stand-in for the official postgres:15 image, with only the behavior that deploy/compose.yaml uses.
FROM python:3.14-slim-bookworm
RUN apt-get update && apt-get install --yes --no-install-recommends postgresql-15 \
    && install -d -o postgres -m 700 /var/lib/postgresql/data
COPY postgres-entrypoint.sh /entrypoint.sh
ENV PGDATA=/var/lib/postgresql/data PATH=/usr/lib/postgresql/15/bin:$PATH
USER postgres
STOPSIGNAL SIGINT
ENTRYPOINT ["sh", "/entrypoint.sh"]
