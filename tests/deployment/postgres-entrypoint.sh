set -e
if [ ! -s "$PGDATA/PG_VERSION" ]; then
  initdb $POSTGRES_INITDB_ARGS
  printf '%s\n' 'local all all trust' 'host all all all scram-sha-256' > "$PGDATA/pg_hba.conf"
  pg_ctl --wait --options="-c listen_addresses=''" start
  psql --set=ON_ERROR_STOP=1 --file=/docker-entrypoint-initdb.d/medmost.sql
  pg_ctl --wait stop
  echo "listen_addresses = '*'" >> "$PGDATA/postgresql.conf"
fi
exec "$@"
