-- The statement that brings the names in the comment of the publication $1 up to date, if they are not and the role
-- owns it. A name stays when its table is renamed or dropped. It goes when an administrator unpublishes that table.
-- The tables with the OIDs $2 were put aside under the names $3.$4, which are free for any other table later.
with own as (select *, obj_description(oid, 'pg_publication') as remark from pg_publication where pubname = $1),
tables as (
    select oid, relkind, to_json(format('%s.%I', relnamespace::regnamespace, relname))::text as name
    from pg_class where relkind in ('r', 'p') and not relispartition),
members as (
    select t.* from tables t join pg_publication_rel on prrelid = t.oid join pg_publication p on p.oid = prpubid
    where pubname = $1 or pubname = $1 || '_notes' and relkind = 'p'),
aside as (
    select concat(oid, ' ', to_json(format('%I.%I', nspname, relname))) as entry
    from unnest($2, $3, $4) as t (oid, nspname, relname)),
entries as (
    select concat(oid, ' ', name) as entry from members
    union select entry from own, string_to_table(remark, chr(10)) as entry
    where substr(entry, strpos(entry, ' ') + 1) not in (select name from members)
    and entry not in (select concat(oid, ' ', name) from tables)
    except select entry from aside)
select format('comment on publication %I is %L', pubname, wanted)
from own, (select string_agg(entry, chr(10) order by entry) as wanted from entries) as w
where wanted is distinct from remark and pg_has_role(pubowner, 'usage')
