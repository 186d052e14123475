"""Generated stories of a PostgreSQL source and its audit: docs/develop/testing.md#stories."""
