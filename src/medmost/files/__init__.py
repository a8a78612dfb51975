"""File utilities: error diagnosis, safe writes, YAML loading and validation, spreadsheets and reports."""
