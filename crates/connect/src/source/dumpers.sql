-- The roles that can read every table of the database but quorate.salts, so that their pg_dump fails only because of
-- that table. Each comes with whether it owns the database or a table. The table of salts need not exist yet.
with tables as (
    select c.*, (nspname, relname) = ('quorate', 'salts') as is_salts
    from pg_class c join pg_namespace n on n.oid = relnamespace
    where relkind in ('r', 'p') and relpersistence <> 't' and nspname not in ('pg_catalog', 'information_schema')
    -- A dump leaves out the tables of extensions.
    and not exists (select from pg_depend where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e'))
select quote_ident(rolname), is_owner
from pg_roles r, lateral (select r.oid in (select relowner from tables)
    or r.oid = (select datdba from pg_database where datname = current_database())) as o (is_owner)
where (is_owner or rolcanlogin)
and not coalesce(
    (select has_table_privilege(r.oid, t.oid, 'select') and has_schema_privilege(r.oid, relnamespace, 'usage')
        from tables t where is_salts),
    pg_has_role(r.oid, current_user, 'usage'))
and (select bool_and(has_table_privilege(r.oid, t.oid, 'select') and has_schema_privilege(r.oid, relnamespace, 'usage')
        and (not relrowsecurity or rolbypassrls or pg_has_role(r.oid, relowner, 'usage') and not relforcerowsecurity))
    from tables t where not is_salts)
order by rolname
