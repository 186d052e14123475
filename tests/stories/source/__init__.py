"""Stories of a PostgreSQL source: transactions, migrations, restarts and secret changes."""
