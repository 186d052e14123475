-- The replica identity that the published table `c` needs. `noted` has the tables to which the source has given FULL.
-- The result is null if the identity is right, and otherwise one of:
--   'full'     the table has no key.
--   'default'  the table has a primary key that its identity does not use.
--   'release'  as 'default', and the identity is the source's FULL. No statement fails meanwhile.
--   'refuse'   the identity must cover a virtual column, which PostgreSQL cannot publish.
select case
    when has_index then null
    when has_primary and c.relreplident = 'd' then null
    when has_primary and c.relreplident <> 'f' then 'default'
    when has_primary and c.oid = any(noted) and not is_filtered
        then case when has_virtual then 'default' else 'release' end
    when has_virtual then 'refuse'
    when c.relreplident <> 'f' then 'full'
end
from (select bool_or(indisprimary) as has_primary, bool_or(indisreplident and c.relreplident = 'i') as has_index
    from pg_index where indrelid = c.oid and indimmediate and indisvalid
    -- The stream may lack a generated column, so a key with one counts as none.
    and not exists (select from pg_attribute where attrelid = c.oid and attgenerated <> ''
        and attnum = any((indkey::int2[])[0:indnkeyatts - 1]))) as keys,
    (select exists (select from pg_attribute where attrelid = c.oid and attgenerated = 'v') as has_virtual,
    -- PostgreSQL refuses updates if the row filter of any publication reads a column outside the identity.
    exists (select from pg_publication_rel r where to_jsonb(r) ->> 'prqual' is not null
        and prrelid = any(array(select relid::oid from pg_partition_ancestors(c.oid)) || c.oid)) as is_filtered) as facts
