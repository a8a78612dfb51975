"""The Alembic environment. The caller passes an open connection, so there is no ini file."""

from alembic import context

from medmost.store.schema.tables import metadata

connection = context.config.attributes["connection"]
context.configure(
    connection=connection, target_metadata=metadata, render_as_batch=True, transactional_ddl=True
)
with context.begin_transaction():
    context.run_migrations()
