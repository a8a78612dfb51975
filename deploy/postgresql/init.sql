-- Create medmost's role and database. Compose runs this once, as the superuser, when the volume is empty.
\getenv password POSTGRES_PASSWORD
CREATE ROLE medmost LOGIN PASSWORD :'password';
CREATE DATABASE medmost OWNER medmost ENCODING 'UTF8' TEMPLATE template0;
-- medmost waits for the standbys before it confirms a withdrawal of consent, so it must see their progress.
GRANT pg_read_all_stats TO medmost;
-- The superuser was created with the same password. Without one, it can connect only from inside the container.
ALTER ROLE CURRENT_USER PASSWORD NULL;
