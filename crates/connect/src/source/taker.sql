-- Whether the table `c` has the name that another table of the source's publication had. names.rs keeps these names in
-- the publication's comment, each on a line after the OID of its last table, or after 0.
to_json(format('%s.%I', c.relnamespace::regnamespace, c.relname))::text in (
    select substr(entry, strpos(entry, ' ') + 1) from pg_publication p,
    string_to_table(obj_description(p.oid, 'pg_publication'), chr(10)) as entry where pubname = '{name}')
and concat(c.oid, ' ', to_json(format('%s.%I', c.relnamespace::regnamespace, c.relname))) not in (
    select entry from pg_publication p,
    string_to_table(obj_description(p.oid, 'pg_publication'), chr(10)) as entry where pubname = '{name}')
